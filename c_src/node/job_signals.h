/*
 * node/job_signals: the signals that the threads of node/pool block, and those that the programs which they fork get back.
 *
 * Signals stay with the loop's thread. A job that took SIGCHLD or SIGALRM would be interrupted by their handler, or keep them from a signalfd.
 * A program inherits the mask of its thread, and would wait for these two for ever. So a fork handler unblocks them in the child.
 */
#ifndef HM_NODE_JOB_SIGNALS_H
#define HM_NODE_JOB_SIGNALS_H

#include <signal.h>

#include "node/node.h"

/* Sets the mask for a new thread of the pool. `of_loop` is the mask of the node's thread. The first call installs the fork handler. */
void job_signals_choose(const struct hm_node *node, const sigset_t *of_loop, sigset_t *mask);

#endif
