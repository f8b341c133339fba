/* The counterpart of port_echo.c for workers: a function and a server that echo their input, and a function that sleeps. */
#include <hermod/native.h>
#include <unistd.h>

static enum hm_outcome echo(struct hm_function_call *call) {
    hm_put_term(call->result, call->arguments[0]);
    return HM_VALUE;
}

static enum hm_outcome nap(struct hm_function_call *call) {
    uint64_t ms;
    if (!hm_get_uint64(call->arguments[0], &ms))
        return hm_raise(call, "badarg");
    usleep((useconds_t)ms * 1000);
    return HM_VALUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    return hm_reply_term(self, from, request);
}

static const struct hm_server_class bench_echo = {.module = "bench_echo", .call = on_call};

HM_NATIVE(HM_FUNCTION(echo, 1), HM_FUNCTION(nap, 1), HM_SERVER("bench_echo", bench_echo))
