/*
 * node/gateway: which peer gets the signals for a node.
 *
 * Usually that is the node itself. A worker has only its VM as a peer, and the VM passes signals on
 * (hermod_courier.erl). All functions return NULL and this node's name unchanged. One thread.
 */
#ifndef HM_NODE_GATEWAY_H
#define HM_NODE_GATEWAY_H

#include "node/process.h"

/* For the pids and aliases of that node. */
const hm_node_name *gateway_for_pids(const struct hm_node *node, const hm_node_name *name);

/* For its registered names and functions. A worker reaches only those of its VM, and addresses them with
 * the node of any caller's pid. A name from hm_node_find stands for the VM only if it is the VM's first
 * or current name. */
const hm_node_name *gateway_for_names(const struct hm_node *node, const hm_node_name *name);

const hm_node_name *gateway_for_address(const struct hm_node *node, hm_address address);

#endif
