/*
 * net_kernel:monitor_nodes/1 and erlang:monitor_node/2: the process that calls them receives {nodeup, Node} and {nodedown, Node}.
 *
 * A monitor of one node is a monitor without a target (node/monitors.h), which only the end of the connection can fire.
 */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "node/monitors.h"
#include "node/peers.h"
#include "otp/bifs/bifs.h"

/* Freed when it fires, when it is turned off, or with its process. */
struct node_monitor {
    struct process_waiter waiter;
    hm_process *process;
    const hm_node_name *node;
    hm_ref ref;
    struct message *nodedown; /* made beforehand, so that it cannot be lost */
};

static struct node_monitor *monitor_of(struct process_waiter *waiter) {
    return (struct node_monitor *)(void *)((char *)waiter - offsetof(struct node_monitor, waiter));
}

static void free_monitor(struct node_monitor *monitor) {
    monitors_remove(monitor->process, &monitor->ref);
    message_free(monitor->nodedown);
    free(monitor);
}

static void on_process_end(struct process_waiter *waiter, hm_term reason) {
    (void)reason;
    free_monitor(monitor_of(waiter));
}

static const struct waiter_class waiter_class = {.ended = on_process_end};

static void on_node_down(void *arg, hm_term reason) {
    struct node_monitor *monitor = arg;
    (void)reason;
    process_unwait(&monitor->waiter);
    process_deliver(monitor->process, monitor->nodedown);
    free(monitor);
}

static struct message *new_nodedown(const hm_node_name *node) {
    hm_build *build = hm_build_new();
    if (!build)
        return NULL;
    hm_put_format(build, "{nodedown, ~a}", hm_node_name_text(node));
    struct message *message = hm_build_error(build) == HM_OK ? message_new(MESSAGE_TERM, hm_build_term(build), NULL) : NULL;
    hm_build_free(build);
    if (message)
        message->always = true;
    return message;
}

static bool turn_on(hm_process *self, const hm_node_name *node) {
    struct node_monitor *monitor = malloc(sizeof *monitor);
    if (!monitor)
        return false;
    *monitor = (struct node_monitor){.process = self, .node = node, .ref = node_make_ref(self->node), .nodedown = new_nodedown(node)};
    struct peer *peer = monitor->nodedown ? peers_get(self->node, node) : NULL;
    if (!peer || monitors_prepare(self, peer, &(struct monitor_down){on_node_down, monitor}, &monitor->ref) != HM_OK) {
        free_monitor(monitor);
        return false;
    }
    process_wait(self, &monitor->waiter, &waiter_class);
    if (!peer_is_up(peer) && peers_connect(peer, NULL, NULL) != HM_OK) {
        monitors_remove(self, &monitor->ref);
        on_node_down(monitor, (hm_term){0});
    }
    return true;
}

/* Each call turns off one monitor. */
static void turn_off(hm_process *self, const hm_node_name *node) {
    struct process_waiter *waiter;
    LIST_FOREACH(waiter, &self->mourners, link) {
        if (waiter->class == &waiter_class && monitor_of(waiter)->node == node) {
            process_unwait(waiter);
            free_monitor(monitor_of(waiter));
            return;
        }
    }
}

static bool read_flag(hm_term term, bool *on) {
    *on = hm_is_atom(term, "true");
    return *on || hm_is_atom(term, "false");
}

static enum mfa_outcome monitor_node(struct mfa_call *call) {
    struct hm_text text;
    bool on;
    if (!hm_get_atom(call->arguments[0], &text) || !memchr(text.at, '@', text.size) || memchr(text.at, 0, text.size) || !read_flag(call->arguments[1], &on))
        return mfa_badarg(call);
    const hm_node_name *node = on ? names_intern(call->node->names, text.at, text.size) : names_find(call->node->names, text.at, text.size);
    if (!on)
        turn_off(call->self, node);
    else if (node != call->node->name && (!node || !turn_on(call->self, node)))
        return mfa_error(call, "system_limit");
    hm_put_atom(call->result, "true");
    return MFA_VALUE;
}

static enum mfa_outcome monitor_nodes(struct mfa_call *call) {
    bool on;
    if (!read_flag(call->arguments[0], &on))
        hm_put_atom(call->result, "error");
    else if (hm_monitor_nodes(call->self, on, false) == HM_OK)
        hm_put_atom(call->result, "ok");
    else
        return mfa_error(call, "system_limit");
    return MFA_VALUE;
}

int bif_node_monitors_export(struct hm_node *node) {
    static const struct mfa_row ROWS[] = {
        {"erlang", "monitor_node", 2, monitor_node, NULL},
        {"net_kernel", "monitor_nodes", 1, monitor_nodes, NULL},
    };
    return mfa_export(node, ROWS, sizeof ROWS / sizeof *ROWS);
}
