/*
 * services/delivery/replies: the replies that wait for one node's queue.
 *
 * A reply follows the publications that were queued before it. A caller must not time out behind a long burst, so the reply soon passes the queue.
 * Its caller's own messages are sent ahead if they fit into the connection. Otherwise they stay queued, except those that the reply outdates: some of these
 * are sent ahead, and the rest become losses. Later publications never pass a reply to the same process.
 *
 * A reply passes the queue after 0.3 seconds. The caller's messages go first if they fit into --output-high, rounded up to a whole message, and fewer
 * with a low --output-max. The same holds for a pid on the caller's node that the call names. If many subscribers call at once, they take turns, and
 * after a second the remaining replies pass their callers' messages. A cast outdates nothing. These calls outdate the messages that they pass:
 *
 * - unsubscribe and unwatch: those that no remaining subscription matches. If a removed pattern's messages have several topics, all of them.
 * - A subscribe that changes options: all.
 * - Presence's watch, list and get_by_key: the changes of that topic, and all changes for a watcher of all topics.
 * - Presence's glance, and a watch of all topics: the changes of every topic.
 *
 * A count of lost messages takes about 30 bytes for each subscriber and topic. The counts may take as much memory as the queues, which is about seven
 * million counts by default. Further losses show only in hermod_pubsub_dropped_total.
 */
#ifndef HM_SERVICES_DELIVERY_REPLIES_H
#define HM_SERVICES_DELIVERY_REPLIES_H

#include "services/delivery/state.h"

enum { REPLIES_TICK_MS = 50 }; /* replies_send_due has to run this often while a reply waits */

/* Sends the reply, or keeps a copy. */
void replies_add(struct target *target, const struct delivery_call *call, hm_term term);
/* Returns the number of the last entry that may be sent before the first reply. */
uint64_t replies_barrier(const struct target *target);
void replies_send_due(struct target *target, int64_t now_ms);
void replies_send_all(struct target *target);
void replies_discard(struct target *target);

#endif
