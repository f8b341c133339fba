/*
 * node/route: from a local process to wherever: a mailbox here, or a channel.
 *
 * The opposite direction of node/signals. Terms are copied when they stay here and written to the channel's batch when they leave;
 * shared (may be NULL) is the block in which a large term lies.
 *
 * A BEAM stops a process that floods a peer, so others wait for little of it. Here nothing stops, so they pass a flood of messages to many instead.
 * Erlang promises order only between two processes, but programs count on more: whom the sender has told that it is done, or that it has ended, does
 * not pass. One thread.
 */
#ifndef HM_NODE_ROUTE_H
#define HM_NODE_ROUTE_H

#include "node/process.h"

/* The term that was built, on its way to that node (NULL: this one), and the block in which it lies when it is large, the caller's to release. What was
 * lent for it is not copied when it leaves this node and nobody here looks at it. Size 0: no memory, or a builder that failed. */
hm_term route_give(const struct hm_node *node, const hm_node_name *to, hm_build *build, struct block **shared);
int route_send(struct hm_node *node, hm_pid from, hm_address to, hm_term message, struct block *shared);
/* One message to many pids: what does not differ from one to the next is looked up once. */
int route_send_many(struct hm_node *node, hm_pid from, const hm_pid to[], size_t count, hm_term message,
                    struct block *shared);
int route_send_alias(struct hm_node *node, hm_pid from, const hm_ref *alias, hm_term message, struct block *shared);
/* Nobody passes what it has sent by now. NULL is allowed. */
void route_let_go(hm_process *sender);
/* exit/2 and a link's end. */
int route_exit(struct hm_node *node, hm_pid from, hm_pid to, hm_term reason, bool from_link);

#endif
