/*
 * channels/pressure: makes browsers wait while the connection to their server is full.
 *
 * A browser's next frame stays unread until that connection is ready. Each browser may still add a few small messages, so that its heartbeats
 * and clicks do not wait behind the uploads of others. Those allowances end when the connection holds a quarter of --output-max.
 */
#ifndef HM_CHANNELS_PRESSURE_H
#define HM_CHANNELS_PRESSURE_H

#include <sys/queue.h>

#include <hermod/server.h>

struct channels;

/* What one browser has added to a busy connection. Starts zeroed. */
struct allowance {
    size_t used_bytes;
    bool is_in_use; /* the frame that is being read will count */
};

/* The nodes whose connections browsers wait for. */
LIST_HEAD(awaited_nodes, awaited_node);

/* Call it before asking about the servers for a frame. */
void pressure_begin(struct allowance *allowance);
/* Returns true if a frame of this size has to wait for the connection to this node, which may be NULL. The browser resumes when that is ready.
 * Without an allowance, it waits only at the limit for all. */
bool pressure_must_wait(struct channels *all, struct allowance *allowance, const hm_node_name *node, size_t size_bytes);
/* Counts a message, at its inflated size. */
void pressure_count(struct allowance *allowance, size_t size_bytes);
/* The process `channels' has exited, which ends its waits. */
void pressure_end(struct channels *all);

#endif
