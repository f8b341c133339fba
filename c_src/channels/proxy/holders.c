#include "channels/proxy/holders.h"

#include <stdlib.h>

#include "dist/handshake/flags.h"
#include "node/peers.h"

enum { SILENT_MS = 500 };

bool holder_is_silent(const struct holder *holder) {
    return holder->is_checking && mono_ms_between(holder->asked, mono_now()) >= SILENT_MS;
}

bool holder_is_reachable(const hm_node *node, const hm_node_name *name) {
    const struct peer *peer = peers_find(node, name);
    return peer && peer_is_up(peer) && (channel_flags(peer_channel(peer)) & FLAG_DIST_MONITOR_NAME);
}

/* Without memory, the node is added by a later check. */
static void holders_add(void *arg, const hm_node_name *node) {
    struct holders *holders = arg;
    struct holder *holder;
    LIST_FOREACH(holder, holders, next)
        if (holder->node == node)
            return;
    holder = calloc(1, sizeof *holder);
    if (!holder)
        return;
    holder->node = node;
    LIST_INSERT_HEAD(holders, holder, next);
}

/* The name needs a new monitor each time: a draining Hermod.Socket unregisters it, and stays alive. */
static void holder_check(struct holder *holder, hm_process *self, const char *name) {
    if (holder->is_watching)
        hm_demonitor(self, &holder->name_monitor);
    holder->asked = mono_now();
    holder->is_watching = hm_monitor(self, hm_to_name(name, holder->node), &holder->name_monitor) == HM_OK;
    holder->is_checking = holder->is_watching && hm_monitor(self, hm_to_name("undefined", holder->node), &holder->end_monitor) == HM_OK;
}

bool holders_check(struct holders *holders, hm_process *self, const char *name, struct mono since) {
    struct holder *next;
    bool is_expected = false;
    hm_nodes(hm_node_of(self), HM_NODES_CONNECTED, holders_add, holders);
    for (struct holder *holder = LIST_FIRST(holders); holder; holder = next) {
        next = LIST_NEXT(holder, next);
        if (!holder_is_reachable(hm_node_of(self), holder->node)) { /* its monitors have fired */
            LIST_REMOVE(holder, next);
            free(holder);
        } else if (holder->known_at.ns < since.ns) {
            if (!holder->is_checking)
                holder_check(holder, self, name);
            is_expected = is_expected || (holder->is_checking && !holder_is_silent(holder));
        }
    }
    return is_expected;
}

bool holders_hear_down(struct holders *holders, const hm_ref *monitor) {
    struct holder *holder;
    LIST_FOREACH(holder, holders, next) {
        if (holder->is_watching && hm_ref_equal(&holder->name_monitor, monitor)) {
            holder->is_watching = false;
            holder->has_name = false;
            return true;
        }
        if (holder->is_checking && hm_ref_equal(&holder->end_monitor, monitor)) {
            holder->is_checking = false;
            holder->has_name = holder->is_watching;
            holder->known_at = holder->asked;
            return true;
        }
    }
    return false;
}

void holders_fini(struct holders *holders) {
    struct holder *next;
    for (struct holder *holder = LIST_FIRST(holders); holder; holder = next) {
        next = LIST_NEXT(holder, next);
        free(holder);
    }
    LIST_INIT(holders);
}
