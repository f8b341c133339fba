#include "node/worker.h"

#include <stdatomic.h>

#include "dist/worker/call_socket.h"

static _Thread_local struct {
    uint64_t id;
    const _Atomic uint64_t *cancelled;
    hm_pid muted_caller;
} call;

void worker_begin(struct hm_node *node, struct worker_orders *orders) {
    node->log_limits.info_burst = LOG_PER_SECOND; /* a larger burst would use up the max_lines that all ids share */
    node->orders = orders;
}

uint64_t worker_call_id(const struct hm_node *node, const hm_ref *request) {
    if (node->role != NODE_WORKER || !worker_is_call(request))
        return 0;
    return worker_call_number(request);
}

void worker_enter_call(hm_process *process) {
    process->node->dist.writes_at_once = true;
    if (process->node->dist.calls)
        call_socket_on_run(process->node->dist.calls, process->call_id);
    worker_set_call(process->node, process->call_id, worker_muted_caller(process));
}

void worker_leave_call(hm_process *process) {
    process->node->dist.writes_at_once = false;
    worker_set_call(process->node, 0, HM_NO_PID);
}

hm_pid worker_muted_caller(const hm_process *process) {
    return call_socket_mutes_caller(process->node->dist.calls, process->call_id) ? process->parent : HM_NO_PID;
}

bool worker_is_muted(hm_pid receiver) {
    return call.muted_caller.node && hm_pid_equal(call.muted_caller, receiver);
}

void worker_set_call(const struct hm_node *node, uint64_t call_id, hm_pid muted_caller) {
    call.id = call_id;
    call.muted_caller = muted_caller;
    call.cancelled = node->orders ? &node->orders->cancelled_call : NULL;
}

bool worker_is_cancelled(void) {
    return call.id && atomic_load_explicit(call.cancelled, memory_order_relaxed) == call.id;
}

int worker_send_item(const struct hm_node *node, hm_term item, struct block *shared) {
    return call_socket_send_item(node->dist.calls, call.id, item, shared);
}

/* ---- orders ---- */

void worker_cancel(struct worker_orders *orders, uint64_t call_id) {
    pthread_mutex_lock(&orders->lock);
    atomic_store(&orders->cancelled_call, call_id);
    pthread_cond_broadcast(&orders->changed);
    if (orders->hook && orders->hook_call == call_id)
        orders->hook(orders->hook_arg);
    pthread_mutex_unlock(&orders->lock);
}

void worker_demand(struct worker_orders *orders, uint64_t call_id) {
    pthread_mutex_lock(&orders->lock);
    orders->demand = (orders->demand_call == call_id ? orders->demand : 0) + WORKER_DEMAND;
    orders->demand_call = call_id;
    pthread_cond_broadcast(&orders->changed);
    pthread_mutex_unlock(&orders->lock);
}

void worker_on_cancel(const struct hm_node *node, void (*hook)(void *arg), void *arg) {
    struct worker_orders *orders = node->orders;
    pthread_mutex_lock(&orders->lock);
    orders->hook_call = call.id;
    orders->hook = hook;
    orders->hook_arg = arg;
    pthread_mutex_unlock(&orders->lock);
}

bool worker_await_demand(const struct hm_node *node, uint64_t item) {
    struct worker_orders *orders = node->orders;
    pthread_mutex_lock(&orders->lock);
    while (!worker_is_cancelled() && item > WORKER_WINDOW + (orders->demand_call == call.id ? orders->demand : 0))
        pthread_cond_wait(&orders->changed, &orders->lock);
    pthread_mutex_unlock(&orders->lock);
    return !worker_is_cancelled();
}
