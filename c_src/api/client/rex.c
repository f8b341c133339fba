/*
 * Calls a function through a BEAM's rex (lib/kernel/src/rpc.erl), as ei_rpc does.
 *
 * That costs the BEAM one write, and a spawn request costs it two. Also, rex can make the peer's `user` the group leader, so that output and log events stay
 * there. rex alone does not tell a result from an exception, so it runs erpc:execute_call/4, whose exit reason has the kind.
 */
#include "api/client/private.h"
#include "node/calls.h"
#include "node/monitors.h"
#include "node/peers.h"

#define TAG "'$hm_client'"

bool rex_is_usable(const hm_client *client) {
    const struct peer *peer = peers_find(client->node, client->peer);
    return peer && peer_is_up(peer) && channel_is_beam(peer_channel(peer));
}

static void rex_on_down(void *arg, hm_term reason) {
    hm_client *client = arg;
    client->monitors_rex = false;
    calls_fail_unmonitored(client->process, reason);
}

int rex_call(hm_client *client, const struct question *question, int64_t timeout_ms, hm_call_done *done, void *arg) {
    hm_address rex = hm_to_name_at("rex", client->peer);
    if (!client->monitors_rex) {
        hm_ref ref = node_make_ref(client->node);
        int error = monitors_add(client->process, rex, &(struct monitor_down){rex_on_down, client}, &ref);
        if (error)
            return error;
        client->monitors_rex = true;
    }
    return calls_ask_unmonitored(client->process, rex, timeout_ms, done, arg, "{call, erpc, execute_call, [" TAG ", ~a, ~a, ~t], user}", question->module,
                                 question->function, question->body);
}

struct hm_rpc_result rex_read_reply(int error, hm_term reply) {
    hm_term reason, value, stack;
    if (error)
        return (struct hm_rpc_result){.error = error, .kind = HM_RPC_SIGNAL, .value = reply};
    if (hm_match(reply, "{badrpc, {'EXIT', {" TAG ", return, ~t}}}", &value))
        return (struct hm_rpc_result){.kind = HM_RPC_RETURN, .value = value};
    if (!hm_match(reply, "{badrpc, {'EXIT', ~t}}", &reason))
        return (struct hm_rpc_result){.error = HM_EEXIT, .kind = HM_RPC_REFUSED, .value = reply};
    if (hm_match(reason, "{" TAG ", throw, ~t}", &value))
        return (struct hm_rpc_result){.error = HM_EEXIT, .kind = HM_RPC_THROW, .value = value};
    if (hm_match(reason, "{" TAG ", exit, ~t}", &value))
        return (struct hm_rpc_result){.error = HM_EEXIT, .kind = HM_RPC_EXIT, .value = value};
    if (hm_match(reason, "{" TAG ", error, ~t, ~t}", &value, &stack))
        return (struct hm_rpc_result){.error = HM_EEXIT, .kind = HM_RPC_ERROR, .value = value, .stack = stack};
    return (struct hm_rpc_result){.error = HM_EEXIT, .kind = HM_RPC_SIGNAL, .value = reason};
}
