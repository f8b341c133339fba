/*
 * channels/phoenix/joining: broadcasts that have overtaken the server's reply to a join. They wait in their channel until the browser has that reply.
 *
 * Holds the frames, which all browsers share. The node's thread only.
 */
#ifndef HM_CHANNELS_PHOENIX_JOINING_H
#define HM_CHANNELS_PHOENIX_JOINING_H

#include <sys/queue.h>

#include "channels/websocket/server.h"

struct joining {
    STAILQ_HEAD(, joining_frame) frames;
    size_t size_bytes;
    bool has_overflowed;
};

void joining_init(struct joining *joining);
/* Overflows if more than max_bytes wait already, or without memory. */
void joining_hold(struct joining *joining, struct block *frame, bool is_presence_diff, size_t max_bytes);
/* Sends the frames, and clears them. After an overflow it sends nothing, and returns false. */
bool joining_send(struct joining *joining, struct websocket *socket, bool with_presence_diffs);
void joining_clear(struct joining *joining);

#endif
