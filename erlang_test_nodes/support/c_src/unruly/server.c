/* A server that answers badly, streams, links, and calls functions of the VM. */
#include "unruly.h"

#include <hermod/rpc.h>
#include <math.h>

enum { READING_BYTES = 8000 };

static hm_pid reader; /* receives the stream */

/* Sends as a well-behaved server does: it respects backpressure. */
static enum hm_verdict stream(hm_process *self, void *arg) {
    static const char reading[READING_BYTES];
    (void)arg;
    while (reader.node && hm_has_room(self, reader.node))
        hm_sendf(self, hm_to_pid(reader), "{reading, ~b}", reading, sizeof reading);
    if (reader.node)
        hm_when_room(self, reader.node, stream, NULL);
    return HM_CONTINUE;
}

static enum hm_verdict on_rpc_done(hm_process *self, void *from, const struct hm_rpc_result *result) {
    hm_reply(self, from, "{~a, ~t}", result->error ? "error" : "ok", result->value);
    hm_from_free(from);
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    static int64_t count;
    hm_term term;
    hm_pid pid;
    uint64_t size;
    if (hm_is_atom(request, "count"))
        return hm_reply(self, from, "~i", ++count);
    if (hm_is_atom(request, "infinity"))
        return hm_reply(self, from, "{ok, ~f}", (double)INFINITY);
    if (hm_match(request, "{echo, ~t}", &term))
        return hm_reply_term(self, from, term);
    if (hm_match(request, "{bytes, ~u}", &size))
        return hm_reply(self, from, "~b", zeros(size), (size_t)size);
    if (hm_match(request, "{sum, ~t}", &term)) {
        struct hm_rpc rpc = HM_RPC(hm_from_pid(from).node, "lists", "sum", term, -1);
        hm_rpc_call(self, &rpc, on_rpc_done, hm_from_keep(from));
        return HM_CONTINUE;
    }
    if (hm_match(request, "{link, ~t}", &term) && hm_get_pid(hm_node_of(self), term, &pid))
        return hm_reply(self, from, "~i", (int64_t)hm_link(self, pid));
    if (hm_match(request, "{unlink, ~t}", &term) && hm_get_pid(hm_node_of(self), term, &pid))
        return hm_reply(self, from, "~i", (int64_t)hm_unlink(self, pid));
    if (!hm_match(request, "{stream, ~t}", &term))
        return HM_UNKNOWN;
    if (!hm_get_pid(hm_node_of(self), term, &reader))
        reader = HM_NO_PID;
    hm_reply(self, from, "ok");
    return stream(self, NULL);
}

const struct hm_server_class unruly_server = {.module = "unruly_server", .call = on_call};

/* start_servers(Count): #{pids => [Pid]} */
enum hm_outcome start_servers(struct hm_function_call *call) {
    hm_put_map(call->result, 1);
    hm_put_atom(call->result, "pids");
    hm_put_list(call->result, (uint32_t)number(call, 0));
    for (uint64_t left = number(call, 0); left > 0; left--) {
        hm_pid pid;
        if (hm_server_start(hm_node_of(call->self), &unruly_server, NULL, NULL, &pid))
            return hm_raise(call, "system_limit");
        hm_put_pid(call->result, pid);
    }
    hm_put_nil(call->result);
    return HM_VALUE;
}

/* is_own([Pid]) */
enum hm_outcome is_own(struct hm_function_call *call) {
    hm_term term;
    hm_pid pid;
    bool is_pid = hm_match(call->arguments[0], "[~t]", &term) && hm_get_pid(hm_node_of(call->self), term, &pid);
    hm_put_bool(call->result, is_pid && hm_is_alive(hm_node_of(call->self), pid));
    return HM_VALUE;
}
