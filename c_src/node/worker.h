/*
 * node/worker: a node that runs the native code of an application, and has that application's VM as its only peer.
 *
 * The VM gives each call a number, and cancels a call by that number. The cancellation does not come over the connection, because a function may block the
 * thread that reads it. Another thread of the program stores the number, and hm_work_is_wanted compares it with that of the asking thread's call.
 * dist/connection/channel_worker.c has the flow control.
 */
#ifndef HM_NODE_WORKER_H
#define HM_NODE_WORKER_H

#include "node/process.h"

/* Makes the node a worker, before it starts. Borrows `cancelled_call` for the life of the node; any thread may store into it. */
void worker_begin(struct hm_node *node, const _Atomic uint64_t *cancelled_call);
/* A peer has connected. A worker stops listening then. */
void worker_on_connected(struct hm_node *node);

/* The number of the call in the reference of a spawn request. 0: it is no call of a worker's VM. */
uint64_t worker_call_id(const struct hm_node *node, const hm_ref *request);
/* Around the handlers of a process that has a call_id. In between, what it sends is written at once. */
void worker_enter_call(hm_process *process);
void worker_leave_call(hm_process *process);

/* From now on this thread works for that call; 0: for none. Any thread. */
void worker_set_call(const struct hm_node *node, uint64_t call_id);
/* Whether the VM has cancelled the call that this thread works for. Any thread. */
bool worker_is_cancelled(void);

#endif
