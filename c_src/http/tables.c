#include "http/tables.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "otp/servers/gen_server.h"

/* ---- processes ---- */

enum { LOAD_PERIOD_MS = 900, OWN_CALLS = 16, PROCESS_WORK = 8, LABEL_BYTES = HM_ATOM_BYTES + 32 };

struct load {
    bool is_used, has_rates;
    uint32_t serial;
    struct mono since;
    uint64_t messages, busy_ns; /* at that time */
    float per_second, share;    /* in the period before it */
};

void loads_fini(struct loads *loads) {
    free(loads->by_id);
    *loads = (struct loads){0};
}

static bool loads_reserve(struct loads *loads, size_t count) {
    if (count <= loads->count)
        return true;
    struct load *larger = realloc(loads->by_id, count * sizeof *larger);
    if (!larger)
        return false;
    memset(larger + loads->count, 0, (count - loads->count) * sizeof *larger);
    *loads = (struct loads){larger, count};
    return true;
}

/* Several searches may walk at once, so a period has a least length. */
static void load_update(struct load *load, const hm_process *process, struct mono now) {
    const struct registry_times *times = registry_times(process);
    struct load next = {.is_used = true, .serial = process->pid.serial, .since = now, .messages = process->handled, .busy_ns = times ? times->ns : 0};
    if (load->is_used && load->serial == next.serial) {
        double period_ns = (double)(now.ns - load->since.ns);
        if (period_ns < LOAD_PERIOD_MS * 1e6)
            return;
        next.has_rates = true;
        next.per_second = (float)((double)(next.messages - load->messages) * 1e9 / period_ns);
        next.share = next.busy_ns > load->busy_ns ? (float)((double)(next.busy_ns - load->busy_ns) / period_ns) : 0;
    }
    *load = next;
}

static uint64_t weight_append(uint64_t weight, uint64_t value, unsigned bits) {
    uint64_t most = ((uint64_t)1 << bits) - 1;
    return weight << bits | (value < most ? value : most);
}

/* The page has few calls open, so they hardly count in a long mailbox. */
static uint64_t process_waiting(const hm_process *process, const hm_process *scanner) {
    const struct message *message;
    uint64_t count = process == scanner ? 0 : process->mailbox.count;
    if (count && count <= OWN_CALLS)
        STAILQ_FOREACH(message, &process->mailbox.list, link)
            count -= message->kind == MESSAGE_TERM && hm_pid_equal(message->from, scanner->pid);
    return count + process->deferred_count;
}

/* Among idle processes, the magnitude of all their messages decides. So they seldom change places. */
static uint64_t process_weight(const hm_process *process, uint64_t waiting, const struct load *load) {
    uint64_t weight = weight_append(0, waiting, 24);
    weight = weight_append(weight, process->suspended, 1);
    weight = weight_append(weight, (uint64_t)(load->share * 2000 + 1) / 2, 10); /* in tenths of a percent, as the page shows it */
    weight = weight_append(weight, (uint64_t)(load->per_second * 20 + 1) / 2, 19); /* in tenths too */
    weight = weight_append(weight, process->drops != 0, 1);
    weight = weight_append(weight, process->name != NULL, 1);
    return weight_append(weight, 64 - (uint64_t)__builtin_clzll(process->handled | 1), 6);
}

/* Its name as Elixir writes it, or its pid and module. */
static struct hm_text process_text(const hm_process *process, char label[LABEL_BYTES]) {
    struct bytes name = registry_name(process);
    size_t skipped = name.size > 7 && memcmp(name.at, "Elixir.", 7) == 0 ? 7 : 0;
    if (name.size)
        return (struct hm_text){(const char *)name.at + skipped, name.size - skipped};
    snprintf(label, LABEL_BYTES, "<0.%u.%u> %s", process->pid.id, process->pid.serial, process_class_name(process));
    return (struct hm_text){label, strlen(label)};
}

/* hermod status shows a name with its "Elixir.", so that matches too. */
static enum scan_match process_match(struct scan *scan, const hm_process *process) {
    char label[LABEL_BYTES];
    struct bytes name = registry_name(process);
    struct hm_text text = process_text(process, label);
    enum scan_match match = scan_match_text(scan, text);
    if (match == SCAN_NO && name.size > text.size)
        match = scan_match_text(scan, (struct hm_text){(const char *)name.at, name.size});
    if (match != SCAN_NO || !name.size)
        return match;
    snprintf(label, sizeof label, "<0.%u.%u>", process->pid.id, process->pid.serial);
    return scan_match_text(scan, (struct hm_text){label, strlen(label)}) == SCAN_WHOLE ? SCAN_WHOLE : SCAN_NO;
}

static void real_put(hm_build *build, bool is_known, double value) {
    if (is_known)
        hm_put_double(build, value);
    else
        hm_put_atom(build, "nil");
}

static void process_put_row(hm_build *build, const hm_process *process, uint64_t waiting, const struct load *load) {
    char label[LABEL_BYTES];
    struct hm_text name = process_text(process, label);
    const struct registry_times *times = registry_times(process);
    const struct gen_server *server = process->class == &gen_server_class ? process->state : NULL;
    hm_put_tuple(build, sizeof TABLES_PROCESS_COLUMNS - 1);
    hm_put_binary(build, name.at, name.size);
    hm_put_uint64(build, waiting);
    hm_put_uint64(build, process->drops);
    real_put(build, load->has_rates, load->per_second);
    real_put(build, load->has_rates && times, load->share);
    hm_put_uint64(build, process->handled);
    real_put(build, server != NULL, server ? (double)server->calls : 0);
    real_put(build, times && process->handled, times && process->handled ? (double)times->ns / 1e9 / (double)process->handled : 0);
    hm_put_uint64(build, process->suspended);
}

hm_build *tables_scan_processes(struct scan *scan, const hm_process *scanner, struct loads *loads) {
    const hm_node *node = scanner->node;
    struct mono now = mono_now();
    uint64_t id = scan->place ? scan->place : 1;
    if (!loads_reserve(loads, node->slot_capacity)) {
        hm_build_free(scan->build);
        return NULL;
    }
    for (; id < node->slot_count && scan_goes_on(scan, PROCESS_WORK); id++) {
        const hm_process *process = node->slots[id].process;
        if (!process)
            continue;
        struct load *load = &loads->by_id[id];
        uint64_t waiting = process_waiting(process, scanner);
        load_update(load, process, now);
        if (scan_add(scan, scan_is_search(scan) ? process_match(scan, process) : SCAN_PART, process_weight(process, waiting, load)))
            process_put_row(scan->build, process, waiting, load);
    }
    return scan_end(scan, node->process_count, id < node->slot_count ? id : 0);
}

/* ---- groups ---- */

enum { GROUP_WORK = 4 };

static void scope_scan(struct scan *scan, const struct pg_scope *scope, struct pg_walk *walk) {
    struct bytes name = pg_name(scope);
    struct pg_group *group;
    while (scan_goes_on(scan, GROUP_WORK) && (group = pg_walk_next(walk))) {
        uint64_t members = pg_group_count(group, &scope->own, PG_ALL);
        if (members && scan_add(scan, scan_match_term(scan, pg_group_term(group)), members))
            hm_put_format(scan->build, "{~b, ~t, ~u, ~u}", (const char *)name.at, name.size, pg_group_term(group), members,
                          pg_group_count(group, &scope->own, PG_LOCAL));
    }
}

/* A place is twice the id of a process, plus 1 if the walk is inside its scope. */
hm_build *tables_scan_groups(struct scan *scan, hm_node *node, struct pg_walk *walk) {
    bool is_inside = scan->place & 1;
    for (uint64_t id = scan->place ? scan->place / 2 : 1; id < node->slot_count; id++, is_inside = false) {
        struct pg_scope *scope = pg_scope_of(node->slots[id].process);
        if (scope && !is_inside)
            pg_walk_begin(walk, &scope->groups);
        if (scope)
            scope_scan(scan, scope, walk);
        if (walk->next || !scan_goes_on(scan, GROUP_WORK))
            return scan_end(scan, 0, id * 2 + 1);
    }
    return scan_end(scan, 0, 0);
}

/* ---- the chat ---- */

static enum scan_match chat_user_match(struct scan *scan, hm_term nick, hm_term node) {
    struct hm_text name;
    enum scan_match match = scan_match_term(scan, nick);
    return match == SCAN_NO && hm_get_atom(node, &name) ? scan_match_text(scan, name) : match;
}

hm_build *tables_scan_chat(struct scan *scan, hm_process *chat) {
    const struct gen_server *server = chat->state;
    hm_build *state = hm_build_new();
    struct hm_map left;
    hm_term nick, node;
    uint64_t at = 0;
    if (state)
        server->class->state(chat, state);
    if (!state || hm_build_error(state) || !hm_map_begin(hm_build_term(state), &left)) {
        hm_build_free(state);
        hm_build_free(scan->build);
        return NULL;
    }
    uint64_t total = (uint64_t)hm_map_size(hm_build_term(state));
    for (; at <= scan->place || scan_goes_on(scan, 1); at++) {
        if (!hm_map_next(&left, &nick, &node))
            break;
        if (at >= scan->place && scan_add(scan, chat_user_match(scan, nick, node), 1))
            hm_put_format(scan->build, "{~t, ~t}", nick, node);
    }
    hm_build_free(state);
    return scan_end(scan, total, at < total ? at : 0);
}
