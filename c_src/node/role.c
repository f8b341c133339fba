#include "node/role.h"

#include "node/node.h"

static const struct node_traits TRAITS[] = {
    [NODE_EMBEDDED] = {.reports_work = true},
    [NODE_CLIENT] = {.reports_work = false},
    [NODE_COMMAND] = {.owns_process = true},
    [NODE_STANDALONE] = {.reports_work = true, .is_launched = true},
    [NODE_DAEMON] = {.reports_work = true, .is_launched = true, .owns_process = true},
    [NODE_CHILD] = {.reports_work = true, .is_launched = true, .owns_process = true, .is_private = true},
    [NODE_SUPERVISED] = {.reports_work = true, .is_launched = true, .owns_process = true, .is_watched = true},
    [NODE_WORKER] = {.reports_work = true, .is_launched = true, .owns_process = true, .is_private = true, .is_watched = true},
};

const struct node_traits *node_role_traits(enum node_role role) {
    return &TRAITS[role];
}

void node_role_set(struct hm_node *node, enum node_role role) {
    node->role = role;
    node->dist.is_worker = role == NODE_WORKER;
    node->dist.is_client = role == NODE_CLIENT;
    node->log.demotes_info = TRAITS[role].is_watched;
}
