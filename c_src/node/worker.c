#include "node/worker.h"

#include <stdatomic.h>

/* The reference of a call is made up by src/native/hermod_link.erl: no running node has this creation, and its last two words are the number. */
enum { CALL_CREATION = 1, CALL_WORDS = 3 };

static _Thread_local struct {
    uint64_t id;
    const _Atomic uint64_t *cancelled;
} call;

void worker_begin(struct hm_node *node, const _Atomic uint64_t *cancelled_call) {
    node->dist.is_worker = true;
    node->cancelled_call = cancelled_call;
}

void worker_on_connected(struct hm_node *node) {
    if (!node->dist.is_worker)
        return;
    listener_close(node->listener);
    node->listener = NULL;
}

uint64_t worker_call_id(const struct hm_node *node, const hm_ref *request) {
    if (!node->dist.is_worker || request->creation != CALL_CREATION || request->words != CALL_WORDS)
        return 0;
    return (uint64_t)request->id[1] << 32 | request->id[2];
}

void worker_enter_call(hm_process *process) {
    process->node->dist.writes_at_once = true;
    worker_set_call(process->node, process->call_id);
}

void worker_leave_call(hm_process *process) {
    process->node->dist.writes_at_once = false;
    worker_set_call(process->node, 0);
}

void worker_set_call(const struct hm_node *node, uint64_t call_id) {
    call.id = call_id;
    call.cancelled = node->cancelled_call;
}

bool worker_is_cancelled(void) {
    return call.id && atomic_load_explicit(call.cancelled, memory_order_relaxed) == call.id;
}
