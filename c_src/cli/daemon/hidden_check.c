#include "cli/daemon/hidden_check.h"

#include <string.h>

#include <hermod/rpc.h>
#include <hermod/server.h>

/* SETTLE_MS is the time for the other connections of --connect and --discover to come up. */
enum { SETTLE_MS = 5000, ANSWER_MS = 30000 };

struct check_search {
    const char *name;
    const hm_node_name *found;
};

static void check_compare(void *arg, const hm_node_name *peer) {
    struct check_search *search = arg;
    if (strcmp(hm_node_name_text(peer), search->name) == 0)
        search->found = peer;
}

/* NULL: no node of this name is connected. */
static const hm_node_name *check_connected(hm_process *self, const char *name) {
    struct check_search search = {.name = name};
    hm_nodes(hm_node_of(self), HM_NODES_CONNECTED, check_compare, &search);
    return search.found;
}

/* Also returns false for a remote shell or a command, since those run no application. */
static bool check_read_name(hm_term atom, char name[HM_ATOM_BYTES]) {
    size_t size;
    return hm_get_text(atom, name, HM_ATOM_BYTES, &size) && strncmp(name, "remsh", strlen("remsh")) != 0 && strncmp(name, "rem-", strlen("rem-")) != 0;
}

static enum hm_verdict check_on_nodes(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    char name[HM_ATOM_BYTES];
    struct hm_list nodes;
    (void)arg;
    if (result->error || !hm_list_begin(result->value, &nodes))
        return HM_CONTINUE;
    for (hm_term atom; hm_list_next(&nodes, &atom);)
        if (check_read_name(atom, name) && strcmp(name, hm_node_name_of(hm_node_of(self))) != 0 && !check_connected(self, name)) {
            hm_log(self, HM_LOG_WARN, "peer.unconnected",
                   "node=%s is in the cluster, but this hidden node is not connected to it and misses its broadcasts and group members: "
                   "give a --connect for every application node, or use --discover",
                   name);
            return hm_stop(self, "normal");
        }
    return HM_CONTINUE;
}

static enum hm_verdict check_on_info(hm_process *self, hm_term message) {
    static const unsigned char NO_ARGUMENTS[] = {106};
    char name[HM_ATOM_BYTES];
    hm_term atom;
    if (hm_match(message, "{nodeup, ~t}", &atom)) {
        if (check_read_name(atom, name))
            hm_send_after(self, SETTLE_MS, atom, NULL);
    } else if (check_read_name(message, name)) {
        const hm_node_name *peer = check_connected(self, name); /* a call to a disconnected peer would connect again */
        struct hm_rpc call = HM_RPC(peer, "erlang", "nodes", ((hm_term){NO_ARGUMENTS, sizeof NO_ARGUMENTS}), ANSWER_MS);
        if (peer)
            hm_rpc_call(self, &call, check_on_nodes, NULL);
    }
    return HM_CONTINUE;
}

static int check_init(hm_process *self, void *argument) {
    (void)argument;
    return hm_monitor_nodes(self, true, true);
}

bool hidden_check_shares_groups(const struct settings *settings) {
    return settings->phoenix_pubsub.count || settings->phoenix_presence.count || settings->bus.count || settings->pg_scope.count || settings->pg_join.count;
}

int hidden_check_start(hm_node *node, const struct settings *settings) {
    static const struct hm_server_class check_class = {.module = "hermod_hidden_check", .init = check_init, .info = check_on_info};
    return settings->hidden && hidden_check_shares_groups(settings) ? hm_server_start(node, &check_class, NULL, NULL, NULL) : HM_OK;
}
