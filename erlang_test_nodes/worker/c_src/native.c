/*
 * An application's native code, for child_option_SUITE: functions that crash or hang, and servers. Its output tells the suite how far it has got.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <hermod/native.h>

/* Names that the backtrace must show: exported and never inlined. */
#define SHOWN __attribute__((noinline, visibility("default")))

static _Noreturn void wait_for_the_end(const char *where) {
    printf("%s\n", where);
    for (;;)
        pause();
}

/* Lets a test kill the parent before the node has started. */
static __attribute__((constructor)) void when_loaded(void) {
    if (getenv("TEST_HANG_AT_LOAD"))
        wait_for_the_end("loading");
}

SHOWN void write_nowhere(volatile int *where);
void write_nowhere(volatile int *where) {
    *where = 1;
}

SHOWN void call_nowhere(void (*volatile where)(void));
void call_nowhere(void (*volatile where)(void)) {
    where(); /* NOLINT(clang-analyzer-core.CallAndMessage): which is what this is for */
    putchar('\n'); /* prevents a tail call, which would drop this function from the backtrace */
}

SHOWN int go_deeper(volatile char *above);
int go_deeper(volatile char *above) {
    volatile char here[1000];
    here[0] = above[0];
    return here[0] ? 0 : go_deeper(here) + here[0]; /* here[0] is always 0 */
}

SHOWN void give_up_here(void);
void give_up_here(void) {
    abort();
}

static enum hm_outcome fall(struct hm_function_call *call) {
    volatile char top = 0;
    if (hm_is_atom(call->arguments[0], "write"))
        write_nowhere((int *)8);
    if (hm_is_atom(call->arguments[0], "call"))
        call_nowhere(NULL);
    if (hm_is_atom(call->arguments[0], "deep"))
        hm_put_int64(call->result, go_deeper(&top));
    if (hm_is_atom(call->arguments[0], "abort"))
        give_up_here();
    return hm_raise(call, "badarg");
}

static enum hm_outcome hang(struct hm_function_call *call) {
    (void)call;
    wait_for_the_end("hanging");
}

static enum hm_outcome is_valid(struct hm_function_call *call) {
    hm_put_atom(call->result, call->argument);
    return HM_VALUE;
}

/* ---- servers ---- */

static int counter_init(hm_process *self, void *argument) {
    int64_t *value = argument ? NULL : calloc(1, sizeof *value);
    hm_set_data(self, value);
    return value ? HM_OK : HM_EINVAL;
}

static enum hm_verdict counter_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t *value = hm_data(self), step;
    if (hm_match(request, "{add, ~i}", &step))
        return hm_reply(self, from, "{ok, ~i}", *value += step);
    return hm_is_atom(request, "stop") ? hm_stop(self, "enough") : HM_UNKNOWN;
}

static void counter_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    free(hm_data(self));
}

static const struct hm_server_class counter = {.module = "counter", .init = counter_init, .call = counter_call, .terminate = counter_terminate};

/* This server's mailbox is never empty. */
static enum hm_verdict busy_info(hm_process *self, hm_term message) {
    static uint64_t count;
    if (count++ == 100000)
        printf("busy\n");
    hm_send(self, hm_to_pid(hm_self(self)), message);
    return HM_CONTINUE;
}

static const struct hm_server_class busy = {.module = "busy", .info = busy_info};

HM_NATIVE(HM_SERVER("Elixir.Native.Counter", counter), HM_FUNCTION(fall, 1), HM_FUNCTION(hang, 0), HM_SERVER("busy", busy, .trap_exit = true),
          HM_FUNCTION(is_valid, 0, .name = "valid?", .argument = "yes"), HM_FUNCTION(fall, 1, .name = "fall_on_pool", .on_pool = true))
