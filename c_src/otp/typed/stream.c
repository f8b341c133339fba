/* The items of a stream. */
#include <stdarg.h>

#include "etf/build.h"
#include "node/worker.h"
#include "otp/typed/call.h"

bool definition_is_stream(const struct hm_definition *definition) {
    return definition->kind == HM_DEFINES_STREAM || definition->kind == HM_DEFINES_STREAM_OK;
}

/* Returns the builder for the next item, or NULL if the call must not yield another item. */
static hm_build *begin_item(struct typed_call *call) {
    if (!call)
        return NULL;
    if (!definition_is_stream(call->definition))
        hm_fail("hm_yield works only in HM_STREAM");
    if (!call->item && !(call->item = hm_build_new()))
        call_fail(call, FAILURE_MEMORY, NULL);
    if (call->item && call->definition->kind == HM_DEFINES_STREAM_OK) {
        hm_put_tuple(call->item, 2);
        hm_put_atom(call->item, "ok");
    }
    return call->item;
}

static bool write_item(struct typed_call *call) {
    struct block *shared;
    hm_term item = build_give_away(call->item, &shared);
    int error = item.size ? worker_send_item(call->typed->node, item, shared) : HM_ENOMEM;
    block_release(shared);
    if (error == HM_ENOMEM)
        call_fail(call, FAILURE_MEMORY, NULL);
    return error == HM_OK;
}

/* An item is encoded even if it is not sent, so that its new handles are destroyed. */
static bool send_item(struct typed_call *call) {
    int error = hm_build_error(call->item);
    if (error != HM_OK)
        call_fail(call, FAILURE_ITEM, error == HM_EINVAL ? strdup(build_problem(call->item)) : NULL);
    bool is_sent = call->failure == FAILURE_NONE && worker_await_demand(call->typed->node, ++call->items) &&
                   write_item(call);
    call_end_answer(call, is_sent);
    hm_build_reset(call->item);
    return is_sent;
}

void stream_yield_error(struct typed_call *call) {
    if (!begin_item(call))
        return;
    hm_build_reset(call->item);
    call_put_error(call, call->item);
    if (worker_await_demand(call->typed->node, ++call->items) && write_item(call)) {
        call_end_answer(call, true);
        call->failure = FAILURE_NONE;
    }
}

bool(hm_yield)(const char *pattern, ...) {
    struct typed_call *call = call_current(__func__);
    hm_build *item = begin_item(call);
    va_list arguments;
    if (!item)
        return false;
    va_start(arguments, pattern);
    hm_put_vformat(item, pattern, arguments);
    va_end(arguments);
    return send_item(call);
}

bool hm_yield_value(const struct hm_codec *codec, void *value) {
    struct typed_call *call = call_current(__func__);
    hm_build *item = begin_item(call);
    if (!item)
        return false;
    hm_write(codec, item, value);
    return send_item(call);
}
