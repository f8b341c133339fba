/*
 * services/pubsub/slow: handles subscribers whose node does not read fast enough, and keeps their backlogs.
 *
 * A node is slow while its connection has more queued than the output limit (hm_is_busy). Nobody else waits for it, and it costs nothing until it is ready
 * again. Its backlogs are then sent in batches. By default messages are dropped: waiting would let one peer take all memory or stop all publishers, and keeping
 * them costs up to 1 MiB for each subscriber. Dropped messages are counted, and reported as {pubsub_dropped, Topic, Count} once the node is ready.
 *
 * Owns the nodes with subscribers and the backlogs. One thread; call all functions from the owner's handlers.
 */
#ifndef HM_SERVICES_PUBSUB_SLOW_H
#define HM_SERVICES_PUBSUB_SLOW_H

#include <hermod/server.h>

struct slow;
struct target;
struct backlog;

/* A subscriber. The owner embeds it in its own record, which must not move. */
struct reader {
    hm_pid pid;
    struct target *target;     /* its node */
    struct backlog *backlog; /* NULL: nothing waits for it */
};

enum slow_policy {
    SLOW_DROP_NEWEST, /* new messages are dropped */
    SLOW_DROP_OLDEST, /* the newest messages are kept, up to slow_limits */
    SLOW_DISCONNECT,  /* its node is disconnected */
};

struct slow_limits {
    uint32_t kept;      /* messages kept for one subscriber */
    size_t kept_bytes;  /* and their bytes */
    size_t kept_memory; /* for all subscribers together, including the counts of missed messages */
};

struct slow_counters {
    uint64_t dropped, kept, disconnected;
};

/* NULL without memory. */
struct slow *slow_new(hm_process *self, const struct slow_limits *limits);
void slow_free(struct slow *slow); /* call it after removing all readers; NULL is allowed */

/* Returns HM_OK or HM_ENOMEM. */
int slow_add(struct slow *slow, struct reader *reader, hm_pid pid);
void slow_remove(struct slow *slow, struct reader *reader);

/* Call it before each publication. Returns whether any node is slow or has a backlog. */
bool slow_look(struct slow *slow);
/* Call it after slow_look. Sends the subscriber's backlog first, and returns whether the new message can be sent directly. */
bool slow_takes(struct slow *slow, struct reader *reader);
/* Applies a slow subscriber's policy to the message. */
void slow_keep(struct slow *slow, struct reader *reader, enum slow_policy policy, hm_term topic, hm_term message);

/* Handles this module's retry message. Returns false for any other message. */
bool slow_info(struct slow *slow, hm_term message);

const struct slow_counters *slow_counters(const struct slow *slow);

#endif
