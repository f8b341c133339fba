/*
 * channels/phoenix/relayed: the broadcasts of one topic that have come through another Hermod node during a join.
 *
 * They take another way than the server's reply, so they can overtake it. Each joining channel therefore gets all that have arrived since it asked.
 * A topic keeps them once for all its channels, until the last of those has its reply. The node's thread only.
 */
#ifndef HM_CHANNELS_PHOENIX_RELAYED_H
#define HM_CHANNELS_PHOENIX_RELAYED_H

#include <hermod/server.h>

#include "channels/websocket/server.h"

/* A place in the chain of broadcasts. Whoever holds one keeps all later ones. */
struct relayed;

/* `*end` is the topic's own place, and starts as NULL. Returns a further hold on it, or NULL without memory. */
struct relayed *relayed_hold(struct relayed **end);
/* Accepts NULL. */
void relayed_release(struct relayed *place);
/* Keeps a frame for each holder except `but`, and moves `*end`. Returns false without memory. */
bool relayed_add(struct relayed **end, struct block *frame, hm_pid but);
/* Sends the frames since that place. */
void relayed_send(const struct relayed *place, struct websocket *socket, hm_pid channel);

#endif
