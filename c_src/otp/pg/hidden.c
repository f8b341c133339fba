/*
 * How a scope of a hidden node finds the scopes of other nodes.
 *
 * A scope that starts announces itself to nodes(), and a hidden node is not among them. But a scope accepts whoever sends it `discover`. So the hidden
 * node asks each node when it connects, and again each second for as long as that node's scope is unknown.
 */
#include <string.h>

#include "etf/terms.h"
#include "node/peers.h"
#include "otp/otp.h"
#include "otp/pg/pg.h"

enum { ASK_AGAIN_MS = 1000 };

/* Every daemon has the default scope. That scope therefore takes part only if the user has named it explicitly. */
bool pg_hidden_takes_part(const struct pg_scope *scope) {
    struct hm_node *node = scope->self->node;
    return node->options.hidden && (otp_of(node)->shares_default_scope || strcmp((const char *)pg_name(scope).at, "pg") != 0);
}

void pg_hidden_ask_later(struct pg_scope *scope) {
    if (!pg_hidden_takes_part(scope) || scope->is_asking)
        return;
    scope->is_asking = hm_send_after(scope->self, ASK_AGAIN_MS, ATOM_TERM("ask_again"), NULL) == HM_OK;
    if (!scope->is_asking) {
        scope->unasked = true;
        hm_set_timeout(scope->self, ASK_AGAIN_MS);
    }
}

static void ask_if_unknown(void *arg, struct peer *peer) {
    struct pg_scope *scope = arg;
    if (!peer_is_up(peer) || pg_peers_has_node(scope, peer_name(peer)))
        return;
    pg_peers_discover(scope, peer_name(peer));
    pg_hidden_ask_later(scope);
}

void pg_hidden_ask(struct pg_scope *scope) {
    if (pg_hidden_takes_part(scope))
        peers_each(scope->self->node, ask_if_unknown, scope);
}
