/*
 * cli/daemon/drain: lets running calls finish, and the services send their queues to subscribers, before the daemon stops.
 *
 * It waits for wanted jobs of the thread pool, and for callers whose answer a function or a server has put off. The node keeps serving meanwhile, because
 * those calls may need it. Calls that begin meanwhile are not waited for, so a busy node does not always use up the time.
 */
#ifndef HM_CLI_DAEMON_DRAIN_H
#define HM_CLI_DAEMON_DRAIN_H

#include <hermod/hermod.h>

/* Runs the node's loop for up to five seconds. A parent's order to stop ends the wait, because the parent's time limits are shorter. */
void drain_calls(hm_node *node);

#endif
