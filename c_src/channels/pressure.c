#include "channels/pressure.h"

#include <stdlib.h>

#include "channels/private.h"
#include "node/peers.h"

enum { ALLOWANCE_BYTES = 16 * 1024 };
enum { SIGNAL_BYTES = 64 }; /* an empty message takes room too */

struct awaited_node {
    LIST_ENTRY(awaited_node) link;
    const hm_node_name *name;
};

static struct awaited_node *pressure_find(const struct channels *all, const hm_node_name *name) {
    struct awaited_node *awaited;
    LIST_FOREACH(awaited, &all->awaited, link)
        if (awaited->name == name)
            return awaited;
    return NULL;
}

/* Each browser asks again, so those of other nodes keep waiting. */
static enum hm_verdict pressure_on_ready(hm_process *self, void *name) {
    struct channels *all = hm_data(self);
    struct awaited_node *awaited = pressure_find(all, name);
    LIST_REMOVE(awaited, link);
    free(awaited);
    websocket_server_resume(all->server);
    return HM_CONTINUE;
}

/* Returns false without memory. */
static bool pressure_await(struct channels *all, const hm_node_name *name) {
    if (pressure_find(all, name))
        return true;
    struct awaited_node *awaited = malloc(sizeof *awaited);
    if (!awaited || hm_when_ready(all->self, name, pressure_on_ready, (void *)name) != HM_OK) {
        free(awaited);
        return false;
    }
    awaited->name = name;
    LIST_INSERT_HEAD(&all->awaited, awaited, link);
    return true;
}

static bool pressure_is_at_limit(const struct peer *peer) {
    struct channel_stats stats;
    if (!peer_is_up(peer))
        return true;
    channel_stats(peer_channel(peer), &stats);
    return stats.output_bytes > peer_node(peer)->dist.output_max / 4;
}

void pressure_begin(struct allowance *allowance) {
    if (!allowance->is_in_use)
        allowance->used_bytes = 0;
    allowance->is_in_use = false;
}

bool pressure_must_wait(struct channels *all, struct allowance *allowance, const hm_node_name *node, size_t size_bytes) {
    const struct peer *peer = node && all->self ? peers_find(all->node, node) : NULL;
    if (!peer || !peer_is_busy(peer))
        return false;
    if (allowance)
        allowance->is_in_use = true;
    bool is_used_up = allowance && allowance->used_bytes + size_bytes > ALLOWANCE_BYTES;
    return (is_used_up || pressure_is_at_limit(peer)) && pressure_await(all, node);
}

void pressure_count(struct allowance *allowance, size_t size_bytes) {
    allowance->used_bytes += allowance->is_in_use ? size_bytes + SIGNAL_BYTES : 0;
}

void pressure_end(struct channels *all) {
    struct awaited_node *next;
    for (struct awaited_node *awaited = LIST_FIRST(&all->awaited); awaited; awaited = next) {
        next = LIST_NEXT(awaited, link);
        free(awaited);
    }
    LIST_INIT(&all->awaited);
    websocket_server_resume(all->server);
}
