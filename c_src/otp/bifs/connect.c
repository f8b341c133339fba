/*
 * Lets another node ask this node to connect, with a call by name or in an anonymous function. Implements net_kernel:connect_node/1, net_adm:ping/1
 * (lib/kernel/src/net_adm.erl) and their Elixir wrappers.
 */
#include <stdlib.h>
#include <string.h>

#include "node/peers.h"
#include "otp/bifs/bifs.h"

/* A function's return values for connected and not connected. */
struct answers {
    const char *yes, *no;
};

static const struct answers TRUTH = {"true", "false"}, PONG = {"pong", "pang"};

struct waiting {
    struct mfa_later *later;
    const struct answers *answers;
};

static void on_connected(void *arg, int error, const char *text) {
    struct waiting *waiting = arg;
    unsigned char room[HM_ATOM_ROOM];
    (void)text;
    mfa_finish(waiting->later, MFA_VALUE, hm_atom_in(room, error == HM_OK ? waiting->answers->yes : waiting->answers->no));
    free(waiting);
}

static enum mfa_outcome answer(struct mfa_call *call, const char *atom) {
    hm_put_atom(call->result, atom);
    return MFA_VALUE;
}

static enum mfa_outcome connect_node(struct mfa_call *call) {
    const struct answers *answers = call->argument;
    struct hm_text text;
    if (!hm_get_atom(call->arguments[0], &text))
        return mfa_error(call, "function_clause");
    struct bytes own = node_name_bytes(call->node->name);
    if (bytes_equal(own, bytes_of(text.at, text.size)))
        return answer(call, answers->yes);
    const char *at = memchr(text.at, '@', text.size);
    const hm_node_name *name = at && at > text.at && at + 1 < text.at + text.size ? names_intern(call->node->names, text.at, text.size) : NULL;
    struct peer *peer = name ? peers_get(call->node, name) : NULL;
    if (!peer)
        return answer(call, answers->no);
    if (peer_is_up(peer))
        return answer(call, answers->yes);
    struct waiting *waiting = malloc(sizeof *waiting);
    if (!waiting)
        return mfa_error(call, "system_limit");
    *waiting = (struct waiting){mfa_later(call, NULL), answers};
    if (!waiting->later) {
        free(waiting);
        return MFA_ERROR;
    }
    if (peers_connect(peer, on_connected, waiting) != HM_OK)
        on_connected(waiting, HM_ENOCONNECTION, NULL);
    return MFA_LATER;
}

static enum mfa_outcome disconnect_node(struct mfa_call *call) {
    struct hm_text text;
    if (!hm_get_atom(call->arguments[0], &text))
        return mfa_error(call, "badarg");
    const hm_node_name *name = names_find(call->node->names, text.at, text.size);
    struct peer *peer = name ? peers_find(call->node, name) : NULL;
    return answer(call, peer && peers_disconnect(peer) ? "true" : "false");
}

int bif_connect_export(struct hm_node *node) {
    static const struct mfa_row ROWS[] = {
        {"net_kernel", "connect_node", 1, connect_node, (void *)(uintptr_t)&TRUTH},
        {"net_adm", "ping", 1, connect_node, (void *)(uintptr_t)&PONG},
        {"Elixir.Node", "connect", 1, connect_node, (void *)(uintptr_t)&TRUTH},
        {"Elixir.Node", "ping", 1, connect_node, (void *)(uintptr_t)&PONG},
        {"erlang", "disconnect_node", 1, disconnect_node, NULL},
        {"Elixir.Node", "disconnect", 1, disconnect_node, NULL},
    };
    return mfa_export(node, ROWS, sizeof ROWS / sizeof *ROWS);
}
