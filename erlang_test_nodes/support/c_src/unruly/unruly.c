/* The function table, and the slow functions. */
#include "unruly.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Loading waits while the file that $TEST_GATE names exists. $TEST_BROKEN makes loading fail.
 * If the file of $TEST_SIGTERM exists, the worker removes it, and dies as if it did not ignore SIGTERM yet. */
static __attribute__((constructor)) void when_loaded(void) {
    const char *gate = getenv("TEST_GATE"), *broken = getenv("TEST_BROKEN"), *text = getenv("TEST_PRINT");
    if (text)
        fputs(text, stderr);
    while (gate && access(gate, F_OK) == 0)
        usleep(1000);
    if (broken && access(broken, F_OK) == 0)
        exit(3);
    const char *terminated = getenv("TEST_SIGTERM");
    if (terminated && unlink(terminated) == 0) {
        signal(SIGTERM, SIG_DFL);
        raise(SIGTERM);
    }
}

uint64_t number(const struct hm_function_call *call, unsigned n) {
    uint64_t value = 0;
    hm_get_uint64(call->arguments[n], &value);
    return value;
}

const void *zeros(size_t size) {
    static void *memory;
    free(memory);
    return memory = calloc(1, size + 1);
}

static enum hm_outcome echo(struct hm_function_call *call) {
    hm_put_term(call->result, call->arguments[0]);
    return HM_VALUE;
}

static enum hm_outcome os_pid(struct hm_function_call *call) {
    hm_put_int64(call->result, getpid());
    return HM_VALUE;
}

static enum hm_outcome variable(struct hm_function_call *call) {
    hm_put_format(call->result, "~s", getenv(call->argument) ? "set" : "unset");
    return HM_VALUE;
}

/* nap(Ms, Value) */
static enum hm_outcome nap(struct hm_function_call *call) {
    usleep((useconds_t)number(call, 0) * 1000);
    hm_put_term(call->result, call->arguments[1]);
    return HM_VALUE;
}

/* tell_and_nap(Pid, Message, Ms) */
static enum hm_outcome tell_and_nap(struct hm_function_call *call) {
    hm_pid to;
    if (!hm_get_pid(hm_node_of(call->self), call->arguments[0], &to))
        return hm_raise(call, "badarg");
    hm_send(call->self, hm_to_pid(to), call->arguments[1]);
    usleep((useconds_t)number(call, 2) * 1000);
    return HM_VALUE;
}

/* tell_caller(Term) */
static enum hm_outcome tell_caller(struct hm_function_call *call) {
    hm_sendf(call->self, hm_to_pid(call->caller), "{told, ~t}", call->arguments[0]);
    return HM_VALUE;
}

static enum hm_outcome until_cancelled(struct hm_function_call *call) {
    (void)call;
    while (hm_work_is_wanted())
        usleep(1000);
    return HM_VALUE;
}

static enum hm_outcome is_wanted(struct hm_function_call *call) {
    hm_put_bool(call->result, hm_work_is_wanted());
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(echo, 1), HM_FUNCTION(os_pid, 0), HM_FUNCTION(variable, 0, .name = "cookie", .argument = "HERMOD_COOKIE"), HM_FUNCTION(nap, 2),
          HM_FUNCTION(tell_and_nap, 3), HM_FUNCTION(until_cancelled, 0), HM_FUNCTION(until_cancelled, 0, .name = "until_cancelled_on_pool", .on_pool = true),
          HM_FUNCTION(is_wanted, 0), HM_FUNCTION(fail, 1), HM_FUNCTION(start_process, 1), HM_FUNCTION(signals_of_child, 1),
          HM_FUNCTION(signals_of_child, 1, .name = "signals_of_child_on_pool", .on_pool = true), HM_FUNCTION(print_backtrace, 0), HM_FUNCTION(print, 2),
          HM_FUNCTION(new_atoms, 1), HM_FUNCTION(integers, 1), HM_FUNCTION(bytes, 1), HM_FUNCTION(bad_result, 1),
          HM_FUNCTION(bad_result, 1, .name = "bad_result_on_pool", .on_pool = true), HM_FUNCTION(bad_result_later, 1), HM_FUNCTION(raw_result, 1),
          HM_FUNCTION(write_raw, 2), HM_FUNCTION(send_many, 3), HM_FUNCTION(cast_many, 4), HM_FUNCTION(monitor_many, 2), HM_FUNCTION(start_servers, 1),
          HM_FUNCTION(is_own, 1), HM_FUNCTION(write_raw, 3, .argument = "written"), HM_FUNCTION(tell_caller, 1), HM_FUNCTION(write_call_socket, 2),
          HM_FUNCTION(post_many, 3), HM_FUNCTION(send_on_thread, 1), HM_FUNCTION(start_device, 0), HM_FUNCTION(release_device, 0),
          HM_SERVER("unruly_server", unruly_server))
