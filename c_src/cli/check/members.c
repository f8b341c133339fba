#include "cli/check/members.h"

#include <stdio.h>
#include <stdlib.h>

enum { MEMBERS_MAX = 4096 };

static const struct {
    const char *module, *function, *arguments;
} questions[ASK_COUNT] = {
    [ASK_NODES] = {"erlang", "nodes", "[]"},
    [ASK_HIDDEN] = {"erlang", "nodes", "[hidden]"},
    [ASK_OTP] = {"erlang", "system_info", "[otp_release]"},
    [ASK_TICKTIME] = {"net_kernel", "get_net_ticktime", "[]"},
    [ASK_KERNEL] = {"application", "get_all_env", "[kernel]"},
    [ASK_EPMD_MODULE] = {"net_kernel", "epmd_module", "[]"},
    [ASK_PORT] = {"init", "get_argument", "[erl_epmd_port]"},
    [ASK_CONNECT_ALL] = {"init", "get_argument", "[connect_all]"},
    [ASK_PROTOCOL] = {"init", "get_argument", "[proto_dist]"},
    [ASK_APPLICATIONS] = {"application", "which_applications", "[]"},
};

struct member *members_add(struct members *members, const char *name) {
    struct member **place = &members->first;
    size_t count = 0;
    for (; *place; place = &(*place)->next, count++)
        if (strcmp((*place)->name, name) == 0)
            return *place;
    *place = count < MEMBERS_MAX ? calloc(1, sizeof **place) : NULL;
    if (*place)
        snprintf((*place)->name, sizeof(*place)->name, "%s", name);
    else
        members->incomplete = true;
    return *place;
}

void members_fini(struct members *members) {
    while (members->first) {
        struct member *member = members->first;
        members->first = member->next;
        for (size_t i = 0; i < ASK_COUNT; i++)
            answer_clear(&member->answers[i]);
        answer_clear(&member->back);
        free(member);
    }
}

hm_term keyword_value(hm_term list, const char *key) {
    struct hm_list items;
    if (hm_list_begin(list, &items))
        for (hm_term item, pair[2]; hm_list_next(&items, &item);)
            if (hm_tuple_elements(item, 2, pair) && hm_is_atom(pair[0], key))
                return pair[1];
    return (hm_term){0};
}

bool member_runs(const struct member *member, const char *application) {
    struct hm_list items;
    if (hm_list_begin(member->answers[ASK_APPLICATIONS].value, &items))
        for (hm_term item, parts[3]; hm_list_next(&items, &item);)
            if (hm_tuple_elements(item, 3, parts) && hm_is_atom(parts[0], application))
                return true;
    return false;
}

static bool list_has_atom(hm_term list, const char *atom) {
    struct hm_list items;
    if (hm_list_begin(list, &items))
        for (hm_term item; hm_list_next(&items, &item);)
            if (hm_is_atom(item, atom))
                return true;
    return false;
}

bool member_knows(const struct member *member, const char *node) {
    return (member->reached && strcmp(member->name, node) == 0) || list_has_atom(member->answers[ASK_NODES].value, node) ||
           list_has_atom(member->answers[ASK_HIDDEN].value, node);
}

bool member_may_have_groups(const struct member *member, struct probe *probe) {
    struct answer loaded = {0};
    if (member->neighbour)
        probe_call(probe, member->neighbour->name, &loaded, "rpc", "call", "[~a, erlang, module_loaded, [pg], ~u]", member->name,
                   probe->setup.settings->timeout_ms);
    probe_wait(probe);
    bool may_have = !hm_is_atom(loaded.value, "false");
    answer_clear(&loaded);
    return may_have;
}

static unsigned number_or_zero(hm_term term) {
    uint64_t number;
    return hm_get_uint64(term, &number) && number <= UINT32_MAX ? (unsigned)number : 0;
}

static const char *text_or(hm_term term, const char *fallback, char *text, size_t capacity) {
    size_t size;
    if (!hm_get_text(term, text, capacity, &size))
        snprintf(text, capacity, "%s", fallback);
    return text;
}

static hm_term member_argument(const struct member *member, enum question question) {
    hm_term value;
    return hm_match(member->answers[question].value, "{ok, [[~t | _] | _]}", &value) ? value : (hm_term){0};
}

static void member_read_settings(struct member *member) {
    hm_term kernel = member->answers[ASK_KERNEL].value, ticktime = member->answers[ASK_TICKTIME].value, changing;
    char text[16];
    member->ticktime_s = number_or_zero(hm_match(ticktime, "{ongoing_change_to, ~t}", &changing) ? changing : ticktime);
    text_or(member->answers[ASK_OTP].value, "?", member->otp, sizeof member->otp);
    text_or(member->answers[ASK_EPMD_MODULE].value, "", member->epmd_module, sizeof member->epmd_module);
    text_or(member_argument(member, ASK_PROTOCOL), "inet_tcp", member->protocol, sizeof member->protocol);
    member->has_settings = member->ticktime_s && kernel.size && *member->epmd_module;
    member->dial_port = number_or_zero(keyword_value(kernel, "erl_epmd_node_listen_port"));
    if (!member->dial_port)
        member->dial_port = (unsigned)strtoul(text_or(member_argument(member, ASK_PORT), "0", text, sizeof text), NULL, 10);
    member->port_first = number_or_zero(keyword_value(kernel, "inet_dist_listen_min"));
    member->port_last = number_or_zero(keyword_value(kernel, "inet_dist_listen_max"));
    if (!hm_get_bool(keyword_value(kernel, "connect_all"), &member->connect_all))
        member->connect_all = strcmp(text_or(member_argument(member, ASK_CONNECT_ALL), "", text, sizeof text), "false") != 0;
    member->prevents_overlap = !hm_is_atom(keyword_value(kernel, "prevent_overlapping_partitions"), "false");
}

/* A module that replaces epmd may compute ports. The probe is registered nowhere, so an answer for its name is such a port. */
static void member_ask_epmd_module(struct member *member, struct probe *probe) {
    const char *own = hm_node_name_of(probe->node);
    size_t size = strcspn(own, "@");
    char alive[NODE_NAME_BYTES];
    struct answer address = {0}, port = {0};
    hm_term ip, number;
    snprintf(alive, sizeof alive, "%.*s", (int)size, own);
    const char *family = strstr(member->protocol, "inet6") ? "inet6" : "inet";
    probe_call(probe, member->name, &address, member->epmd_module, "address_please", "[~c, ~c, ~a]", alive, own + size + 1, family);
    probe_wait(probe);
    if (address.error == HM_EEXIT) /* the callback is optional */
        probe_call(probe, member->name, &address, "inet", "getaddr", "[~c, ~a]", own + size + 1, family);
    probe_wait(probe);
    if (hm_match(address.value, "{ok, ~t}", &ip))
        probe_call(probe, member->name, &port, member->epmd_module, "port_please", "[~c, ~t]", alive, ip);
    probe_wait(probe);
    if (hm_match(address.value, "{ok, _, ~t, _}", &number) || hm_match(port.value, "{port, ~t, _}", &number))
        member->dial_port = number_or_zero(number);
    answer_clear(&address);
    answer_clear(&port);
}

static void members_add_peers(struct members *members, const struct member *member) {
    char name[HM_ATOM_BYTES];
    struct hm_list nodes;
    if (hm_list_begin(member->answers[ASK_NODES].value, &nodes))
        for (hm_term node; hm_list_next(&nodes, &node);) {
            struct member *peer = strchr(text_or(node, "", name, sizeof name), '@') ? members_add(members, name) : NULL;
            if (!peer)
                continue;
            peer->listed = true;
            if (!peer->neighbour || !peer->neighbour->has_settings)
                peer->neighbour = member;
        }
}

static void members_visit_from(struct members *members, struct member *first, struct probe *probe) {
    for (struct member *member = first; member; member = member->next)
        probe_connect(probe, member->name, &member->dial);
    probe_wait(probe);
    for (struct member *member = first; member; member = member->next) {
        member->visited = true;
        member->reached = !member->dial.error;
        for (size_t i = 0; member->reached && i < ASK_COUNT; i++)
            probe_call(probe, member->name, &member->answers[i], questions[i].module, questions[i].function, questions[i].arguments);
    }
    probe_wait(probe);
    for (struct member *member = first; member && member->visited; member = member->next) {
        member_read_settings(member);
        if (member->has_settings && strcmp(member->epmd_module, "erl_epmd") != 0)
            member_ask_epmd_module(member, probe);
        members_add_peers(members, member);
    }
}

void members_visit(struct members *members, struct probe *probe) {
    MEMBERS_EACH(member, members)
        if (!member->visited)
            members_visit_from(members, member, probe);
}
