/* Typed functions that run unchanged in a worker and on a node, for typed_node_SUITE. */
#include <hermod/native.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

HM_STRUCT(span, "", (int, from), (int, to))
HM_OPTIONAL(maybe_text, string)

static const char *greeting;
static atomic_bool is_open;
static int marks;

HM_SETUP((maybe_text, word)) {
    greeting = word.value;
    hm_log(hm_current_call()->self, HM_LOG_INFO, "placed.setup", "the set-up has a process");
}

HM_DEF(string, greeting) { return greeting; }
HM_DEF(double, divide, (double, a), (double, b)) { return a / b; }
HM_DEF(void, crash) { abort(); }
HM_DEF(void, block, (int, ms)) { usleep(1000 * (unsigned)ms); }
HM_DEF(boolean, passes_greeting_on) { return system("env | grep -q sesame") == 0; } /* NOLINT(cert-env33-c) */
HM_DEF(void, block_until, (string, path)) {
    while (access(path, F_OK) != 0)
        usleep(1000);
}
HM_DEF_OK(int, refuse) {
    hm_fail("no");
    return 0;
}
HM_DEF(int, mark) { return ++marks; }

HM_DEF(void, tell, (pid, to), (span, span)) {
    hm_send(hm_current_call()->self, hm_to_pid(to), HM_MAKE(span, span));
}

HM_DEF(int, width, (span, span)) {
    if (span.to < span.from)
        hm_fail("it is reversed");
    return span.to - span.from;
}
HM_PARALLEL(width)

/* Returns what a send from the pool gives. Its caller gets `posted`. */
HM_DEF(int, send_and_post) {
    const struct hm_function_call *call = hm_current_call();
    hm_post(hm_node_of(call->self), hm_to_pid(call->caller), hm_make("posted"));
    return hm_sendf(call->self, hm_to_pid(call->caller), "sent");
}
HM_PARALLEL(send_and_post)

HM_DEF(void, hold) {
    while (!is_open && hm_work_is_wanted())
        usleep(1000);
}
HM_PARALLEL(hold)

static enum hm_verdict gate_open(hm_process *self, hm_term request, const hm_from *from) {
    (void)request;
    is_open = true;
    return hm_reply(self, from, "ok");
}

static const struct hm_server_class gate = {.module = "gate", .call = gate_open};

HM_NATIVE(HM_SERVER("gate", gate))
