#include "node/gateway.h"

#include "dist/worker/call_socket.h"

const hm_node_name *gateway_for_pids(const struct hm_node *node, const hm_node_name *name) {
    if (!node->dist.calls || !name || name == node->name)
        return name;
    return call_socket_vm(node->dist.calls);
}

const hm_node_name *gateway_for_names(const struct hm_node *node, const hm_node_name *name) {
    const hm_node_name *gateway = gateway_for_pids(node, name);
    if (gateway == name || name == call_socket_new_vm_name(node->dist.calls))
        return gateway;
    return node_name_is_explicit(name) ? name : gateway;
}

const hm_node_name *gateway_for_address(const struct hm_node *node, hm_address address) {
    if (!address.name)
        return gateway_for_pids(node, address.pid.node);
    return address.node ? gateway_for_names(node, address.node) : node->name;
}
