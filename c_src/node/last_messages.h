/*
 * node/last_messages: delivers the messages that still wait for a connection when the node stops.
 *
 * A stop must not run the program's event loop: that would call the program's callbacks, and the stop may be inside one. So this module connects again,
 * on a loop of its own. These connections are hidden, so that global does not take the node in just to lose it. Only hm_node_stop calls this module.
 */
#ifndef HM_NODE_LAST_MESSAGES_H
#define HM_NODE_LAST_MESSAGES_H

#include "node/node.h"

struct last_messages;

/* Takes the messages from all peers, before peers_free. NULL: there are none. */
struct last_messages *last_messages_take(struct hm_node *node);
/* Takes the messages, after peers_free. Blocks until they are delivered, or until the deadline. Logs what it drops. */
void last_messages_deliver(struct hm_node *node, struct last_messages *messages, struct mono deadline);

#endif
