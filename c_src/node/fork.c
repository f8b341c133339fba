#include "node/fork.h"

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/platform.h"
#include "dist/lookup/dns.h"
#include "node/peers.h"
#include "node/pool.h"
#include "node/post.h"

static void disconnect(void *arg, struct peer *peer) {
    (void)arg;
    peers_disconnect(peer);
}

void node_prepare_fork(hm_node *node) {
    listener_close(node->listener);
    node->listener = NULL;
    peers_each(node, disconnect, NULL);
    if (LIST_EMPTY(&node->names_queries)) {
        dns_free(node->dist.dns);
        node->dist.dns = NULL;
    }
    struct pool_stats work = pool_stats(node->pool);
    if (work.taken == work.done) {
        pool_free(node->pool);
        node->pool = NULL;
    }
    platform_wipe(node->cookie, strlen(node->cookie));
}

static bool replace_text(char **text, const char *value) {
    free(*text);
    *text = strdup(value);
    return *text != NULL;
}

/* Forks keep the template's name and creation, which its pids contain. So only the number tells their
 * references apart. */
static bool skip_references(hm_node *node) {
    uint64_t random;
    if (getentropy(&random, sizeof random) != 0)
        return false;
    node->next_reference += random >> 2;
    return true;
}

/* event_reinit comes first. Before it, removing an event would remove it from the template's backend. */
int node_continue_in_fork(hm_node *node, const char *cookie, const char *address) {
    if (event_reinit(node->base) != 0 || !alarms_reopen(node->alarms, node->base) || !post_reopen(node) ||
        !skip_references(node))
        return HM_ESYSTEM;
    if (!replace_text(&node->cookie, cookie) || !replace_text(&node->listen, address))
        return HM_ENOMEM;
    node->dist.has_met_vm = false;
    return listener_open(&node->dist, node->listen, 0, 0, &node->listener);
}
