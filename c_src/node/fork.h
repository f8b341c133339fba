/*
 * node/fork: a worker's node in a template, and in the template's forks.
 *
 * Processes, timers and exported functions continue in each fork. Call both functions on the node's thread,
 * while the event loop is not running.
 */
#ifndef HM_NODE_FORK_H
#define HM_NODE_FORK_H

#include <hermod/hermod.h>

/* Closes the listener and all connections. Ends the threads of hm_work, unless they still have work. */
void node_prepare_fork(hm_node *node);
/*
 * Replaces the descriptors that this fork shares with its template, and listens at `address` for a VM with this
 * cookie. Copies both strings. Returns HM_ENOMEM, or an error of listener_open. After an error the process has
 * to exit without freeing the node, because the event backend may still be shared.
 */
int node_continue_in_fork(hm_node *node, const char *cookie, const char *address);

#endif
