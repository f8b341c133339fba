/*
 * channels/proxy/holders: the connected nodes on which a name is registered, for --channels-socket {Name, :*}.
 *
 * A check sets two monitors on a node: one on the name, and then one on `undefined', which no process can register. A node handles them in order. So if
 * the second 'DOWN' comes alone, the name is registered. No process receives a message, and the node needs no code of Hermod. A node has at most one
 * unanswered check, so nothing piles up for a frozen one.
 *
 * The monitors belong to the calling process, which passes its 'DOWN' messages here. This module has no timer, and connects to no node.
 */
#ifndef HM_CHANNELS_PROXY_HOLDERS_H
#define HM_CHANNELS_PROXY_HOLDERS_H

#include <sys/queue.h>

#include <hermod/server.h>

#include "base/clock.h"

/* What is known about the name on one node. */
struct holder {
    LIST_ENTRY(holder) next;
    const hm_node_name *node;
    hm_ref name_monitor, end_monitor;
    bool is_watching, is_checking; /* name_monitor and end_monitor have not fired */
    bool has_name;
    struct mono asked;    /* when the last check began */
    struct mono known_at; /* when the last answered check began */
};

LIST_HEAD(holders, holder);

/* Checks the connected nodes that have no check from `since' or later. Returns true while such an answer is expected from a node that is not silent. */
bool holders_check(struct holders *holders, hm_process *self, const char *name, struct mono since);
/* Handles a 'DOWN'. Returns false if the monitor does not belong to these holders. */
bool holders_hear_down(struct holders *holders, const hm_ref *monitor);
/* Frees the list when the process exits. */
void holders_fini(struct holders *holders);

/* Returns true if the node's answer is overdue. */
bool holder_is_silent(const struct holder *holder);
/* Returns true if the node is connected and has registered names. C and Java nodes have none that can be monitored. */
bool holder_is_reachable(const hm_node *node, const hm_node_name *name);

#endif
