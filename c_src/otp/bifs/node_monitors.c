/*
 * net_kernel:monitor_nodes/1,2 and erlang:monitor_node/2,3: the process that calls them receives {nodeup, Node} and {nodedown, Node}.
 *
 * A monitor of one node is a monitor without a target (node/monitors.h), which only the end of the connection can fire.
 */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "node/monitors.h"
#include "node/node_watches.h"
#include "node/peers.h"
#include "otp/bifs/bifs.h"

/* Freed when it fires, when it is turned off, or when its process exits. */
struct node_monitor {
    struct process_waiter waiter;
    hm_process *process;
    const hm_node_name *node;
    hm_ref ref;
    struct message *nodedown; /* allocated in advance, so that it cannot be lost */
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

/* The only option, allow_passive_connect, changes nothing here: a monitor always connects. */
static enum mfa_outcome monitor_node_with_options(struct mfa_call *call) {
    struct hm_list list;
    hm_term option;
    if (!hm_list_begin(call->arguments[2], &list))
        return mfa_badarg(call);
    while (hm_list_next(&list, &option))
        if (!hm_is_atom(option, "allow_passive_connect"))
            return mfa_badarg(call);
    return hm_list_end(&list, NULL) ? monitor_node(call) : mfa_badarg(call);
}

/* ---- monitor_nodes: the errors are those of lib/kernel/src/net_kernel.erl ---- */

/* Returns 0 for an invalid node type. */
static unsigned read_node_type(hm_term type) {
    unsigned nodes = hm_is_atom(type, "visible") ? WATCH_VISIBLE : hm_is_atom(type, "hidden") ? WATCH_HIDDEN : 0;
    if (hm_is_atom(type, "all"))
        nodes = WATCH_VISIBLE | WATCH_HIDDEN;
    return nodes ? nodes | WATCH_WITH_TYPE : 0;
}

static bool is_list_option(hm_term option) {
    hm_term type;
    return hm_is_atom(option, "nodedown_reason") || hm_match(option, "{node_type, ~t}", &type);
}

static void put_unknown_in_list(hm_term given, uint32_t count, hm_build *error) {
    struct hm_list list;
    hm_term option;
    hm_put_tuple(error, 2);
    hm_put_atom(error, "error");
    hm_put_tuple(error, 2);
    hm_put_atom(error, "unknown_options");
    hm_put_list(error, count);
    for (hm_list_begin(given, &list); hm_list_next(&list, &option);)
        if (!is_list_option(option))
            hm_put_term(error, option);
    hm_put_nil(error);
}

/* Returns false after writing the error to `error`. */
static bool read_option_list(hm_term given, unsigned *options, hm_build *error) {
    struct hm_list list;
    hm_term option, type, earlier = {0};
    unsigned nodes = 0;
    uint32_t unknown = 0;
    bool is_list = hm_list_begin(given, &list);
    while (is_list && hm_list_next(&list, &option)) {
        if (hm_is_atom(option, "nodedown_reason")) {
            *options |= WATCH_WITH_REASON;
        } else if (!hm_match(option, "{node_type, ~t}", &type)) {
            unknown++;
        } else if (!read_node_type(type)) {
            hm_put_format(error, "{error, {bad_option_value, ~t}}", option);
            return false;
        } else if (nodes && nodes != read_node_type(type)) {
            hm_put_format(error, "{error, {option_value_mismatch, [~t, ~t]}}", option, earlier);
            return false;
        } else {
            nodes = read_node_type(type);
            earlier = option;
        }
    }
    *options |= nodes;
    if (!is_list || !hm_list_end(&list, NULL)) {
        hm_put_format(error, "{error, {invalid_options, ~t}}", given);
        return false;
    }
    if (unknown)
        put_unknown_in_list(given, unknown, error);
    return !unknown;
}

/* Returns false after writing the error to `error`. The error names the first invalid option. */
static bool read_option_map(struct hm_map *map, unsigned *options, hm_build *error) {
    hm_term key, value;
    bool with_reason;
    *options |= WATCH_AS_MAP;
    while (hm_map_next(map, &key, &value)) {
        bool is_type = hm_is_atom(key, "node_type"), is_reason = hm_is_atom(key, "nodedown_reason");
        if (is_type && read_node_type(value)) {
            *options |= read_node_type(value);
        } else if (is_reason && read_flag(value, &with_reason)) {
            *options |= with_reason ? WATCH_WITH_REASON : 0;
        } else {
            hm_put_format(error, "{error, {~a, #{~t => ~t}}}", is_type || is_reason ? "bad_option_value" : "unknown_options", key, value);
            return false;
        }
    }
    return true;
}

static enum mfa_outcome subscribe(struct mfa_call *call, unsigned options) {
    bool on;
    if (!read_flag(call->arguments[0], &on)) {
        hm_put_atom(call->result, "error");
        return MFA_VALUE;
    }
    if (!(options & WATCH_WITH_TYPE))
        options |= WATCH_VISIBLE;
    if (!on)
        node_watches_unsubscribe(call->self, options);
    else if (node_watches_subscribe(call->self, options) != HM_OK)
        return mfa_error(call, "system_limit");
    hm_put_atom(call->result, "ok");
    return MFA_VALUE;
}

static enum mfa_outcome monitor_nodes(struct mfa_call *call) {
    return subscribe(call, 0);
}

static enum mfa_outcome monitor_nodes_with_options(struct mfa_call *call) {
    struct hm_map map;
    unsigned options = 0;
    hm_term given = call->arguments[1];
    bool is_valid = hm_map_begin(given, &map) ? read_option_map(&map, &options, call->result) : read_option_list(given, &options, call->result);
    return is_valid ? subscribe(call, options) : MFA_VALUE;
}

int bif_node_monitors_export(struct hm_node *node) {
    static const struct mfa_row ROWS[] = {
        {"erlang", "monitor_node", 2, monitor_node, NULL},
        {"erlang", "monitor_node", 3, monitor_node_with_options, NULL},
        {"net_kernel", "monitor_nodes", 1, monitor_nodes, NULL},
        {"net_kernel", "monitor_nodes", 2, monitor_nodes_with_options, NULL},
    };
    return mfa_export(node, ROWS, sizeof ROWS / sizeof *ROWS);
}
