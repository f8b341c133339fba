/*
 * node/node_watches: who hears of nodes: nodeup and nodedown.
 *
 * Owns the watches of processes and what each will be told. Both messages are made when a connection comes up, and the connection is refused when
 * there is no memory for them: whoever misses one of the two (global, pg) misjudges that node until the next connection, and a nodeup that came
 * later would come after what the node has sent. Telling cannot fail. Called by peers and process. One thread.
 */
#ifndef HM_NODE_NODE_WATCHES_H
#define HM_NODE_NODE_WATCHES_H

#include "node/peers.h"

/* For visible nodes, with `all' for hidden ones, too; of those that are up only their nodedown is told. HM_ENOMEM: nothing has changed. */
int node_watches_add(hm_process *process, bool all);
/* Removes its subscriptions, too. */
void node_watches_remove(hm_process *process);

/* The options of net_kernel:monitor_nodes/2. With any of the last three, a message has a third element. */
enum node_watch_option {
    WATCH_VISIBLE = 1,
    WATCH_HIDDEN = 2,
    WATCH_WITH_TYPE = 4,
    WATCH_WITH_REASON = 8,
    WATCH_AS_MAP = 16,
};

/* Each subscription gets messages of its own. HM_ENOMEM: nothing has changed. */
int node_watches_subscribe(hm_process *process, unsigned options);
/* Removes every subscription with exactly these options. */
void node_watches_unsubscribe(hm_process *process, unsigned options);

/* What they will be told of a peer that is about to be up. HM_ENOMEM: it is not to come up. */
int node_watches_prepare(struct peer *peer, bool visible);
void node_watches_tell_up(struct peer *peer);
/* reason: the nodedown_reason. Without memory for a new message, a subscriber gets connection_closed instead. */
void node_watches_tell_down(struct peer *peer, const char *reason);

#endif
