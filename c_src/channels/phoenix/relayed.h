/*
 * channels/phoenix/relayed: the latest broadcasts of one topic that did not come from its server's node, while browsers wait to join.
 *
 * They take another way than the server's reply, so they can overtake it. A joining channel therefore gets those that have arrived since it asked.
 * A topic keeps them once for all its channels. The node's thread only.
 */
#ifndef HM_CHANNELS_PHOENIX_RELAYED_H
#define HM_CHANNELS_PHOENIX_RELAYED_H

#include <sys/queue.h>

#include <hermod/server.h>

#include "channels/websocket/server.h"

struct relayed {
    TAILQ_HEAD(relayed_frames, relayed_frame) frames;
    size_t size_bytes;
    uint64_t count; /* of all frames so far */
};

void relayed_init(struct relayed *relayed);
/* Keeps a frame for each channel except `but`. Drops the oldest frames beyond max_bytes. Returns false without memory. */
bool relayed_add(struct relayed *relayed, struct block *frame, hm_pid but, size_t max_bytes);
/* Sends the frames that were added since `count` had this value. Returns false if some of those have been dropped. */
bool relayed_send(const struct relayed *relayed, uint64_t count, struct websocket *socket, hm_pid channel);
void relayed_clear(struct relayed *relayed);

#endif
