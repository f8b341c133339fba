#include "toil.h"

#include <stdatomic.h>
#include <time.h>

static atomic_uint begun, unwanted, rested, breaks;

static void work(void *arg) {
    const unsigned before = atomic_load(&breaks);
    (void)arg;
    atomic_fetch_add(&begun, 1);
    while (hm_work_is_wanted() && atomic_load(&breaks) == before)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    atomic_fetch_add(hm_work_is_wanted() ? &rested : &unwanted, 1);
}

static enum hm_outcome toil(struct hm_function_call *call) {
    work(NULL);
    hm_put_atom(call->result, "tired"); /* an error would kill a linked caller that has only stopped waiting */
    return HM_VALUE;
}

static enum hm_outcome toils(struct hm_function_call *call) {
    hm_put_format(call->result, "{~u, ~u, ~u}", (uint64_t)atomic_load(&begun), (uint64_t)atomic_load(&unwanted), (uint64_t)atomic_load(&rested));
    return HM_VALUE;
}

static hm_pending *awaiting;

/* Answers at the next rest, without a thread. One caller at a time. */
static enum hm_outcome await_rest(struct hm_function_call *call) {
    awaiting = hm_function_later(call, NULL, NULL);
    atomic_fetch_add(&begun, 1);
    return HM_LATER;
}

static enum hm_outcome rest(struct hm_function_call *call) {
    (void)call;
    atomic_fetch_add(&breaks, 1);
    if (awaiting)
        hm_finishf(awaiting, HM_VALUE, "tired");
    awaiting = NULL;
    return HM_VALUE;
}

int toil_export(hm_node *node) {
    static const struct hm_function FUNCTIONS[] = {
        {.module = "callable", .function = "toil", .arity = 0, .handler = toil, .on_pool = true},
        {.module = "callable", .function = "toils", .arity = 0, .handler = toils},
        {.module = "callable", .function = "rest", .arity = 0, .handler = rest},
        {.module = "callable", .function = "await_rest", .arity = 0, .handler = await_rest},
    };
    return hm_export(node, FUNCTIONS, sizeof FUNCTIONS / sizeof *FUNCTIONS);
}

static enum hm_verdict toiled(hm_process *self, void *from) {
    if (self)
        hm_reply(self, from, "tired");
    hm_from_free(from);
    return HM_CONTINUE;
}

enum hm_verdict toil_for(hm_process *self, const hm_from *from) {
    hm_from *kept = hm_from_keep(from);
    if (kept && hm_work_for(self, from, work, toiled, kept) == HM_OK)
        return HM_CONTINUE;
    hm_from_free(kept);
    return hm_reply(self, from, "no_memory");
}
