/* The server of worker_servers_SUITE. That suite has the same server in Erlang. */
#include <hermod/native.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../c_src/stateful/stateful.h"

static const struct hm_server_class device = {.module = "device"};
static int64_t digits;
static hm_pid feed_pid;
static char ballast[160 << 20];
static char terminate_gate[PATH_MAX];

static int on_init(hm_process *self, void *arg) {
    (void)arg;
    feed_pid = hm_self(self);
    return HM_OK;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    if (hm_is_atom(request, "start_link")) {
        hm_pid pid;
        if (hm_server_start(hm_node_of(self), &device, &(struct hm_start){.link = hm_from_pid(from)}, NULL, &pid))
            abort();
        return hm_reply(self, from, "{ok, ~p}", pid);
    }
    if (hm_is_atom(request, "self"))
        return hm_reply(self, from, "~p", hm_self(self));
    if (hm_is_atom(request, "crash"))
        _exit(3);
    return hm_reply(self, from, "~i", digits);
}

static void echo_slowly(hm_process *self, hm_pid receiver, int64_t number) {
    usleep(1000);
    hm_sendf(self, hm_to_pid(receiver), "{echo, ~i}", number);
}

static const char *copy_path(struct hm_text text, char path[PATH_MAX]) {
    if (text.size >= PATH_MAX)
        abort();
    memcpy(path, text.at, text.size);
    path[text.size] = 0;
    return path;
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    int64_t digit;
    hm_pid pid;
    char gate[PATH_MAX];
    hm_term term;
    struct hm_text path;
    if (hm_is_atom(message, "crash"))
        _exit(3);
    if (hm_is_atom(message, "grow"))
        memset(ballast, 1, sizeof ballast);
    else if (hm_match(message, "{append, ~i}", &digit))
        digits = 10 * digits + digit;
    else if (hm_match(message, "{echo, ~t, ~i}", &term, &digit) && hm_get_pid(hm_node_of(self), term, &pid))
        echo_slowly(self, pid, digit);
    else if (hm_match(message, "{wait, ~b}", &path))
        stateful_wait(copy_path(path, gate));
    else if (hm_match(message, "{wait_in_terminate, ~b}", &path))
        copy_path(path, terminate_gate);
    else
        return hm_stop(self, "{shutdown, unplugged}");
    return HM_CONTINUE;
}

static void on_terminate(hm_process *self, hm_term reason) {
    (void)self, (void)reason;
    if (*terminate_gate)
        stateful_wait(terminate_gate);
}

static const struct hm_server_class feed = {.module = "feed", .init = on_init, .call = on_call, .cast = on_cast, .terminate = on_terminate};

HM_DEF(void, wait, (string, gate)) { stateful_wait(gate); }

static enum hm_outcome open_device(struct hm_function_call *call) {
    hm_pid pid;
    if (hm_server_start(hm_node_of(call->self), &device, NULL, NULL, &pid))
        abort();
    hm_put_format(call->result, "~p", pid);
    return HM_VALUE;
}

static enum hm_outcome get_server(struct hm_function_call *call) {
    hm_put_format(call->result, "~p", feed_pid);
    return HM_VALUE;
}

static enum hm_outcome get_digits(struct hm_function_call *call) {
    hm_put_format(call->result, "~i", digits);
    return HM_VALUE;
}

HM_NATIVE(HM_SERVER("feed", feed), HM_FUNCTION(open_device, 0), HM_FUNCTION(get_server, 0), HM_FUNCTION(get_digits, 0))
