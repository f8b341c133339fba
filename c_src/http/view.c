#include "http/view.h"

#include <stdlib.h>
#include <string.h>

#include "http/listing.h"
#include "otp/servers/gen_server.h"
#include "otp/servers/supervisor.h"

enum table_kind { PROCESSES, GROUPS, CHAT, TOPICS, USERS, PHOENIX, PRESENCES };
enum { FIXED_TABLES = PHOENIX }; /* a node has at most one of each kind before that */

enum table_state { TABLE_OFF, TABLE_ANSWERS, TABLE_SILENT };

struct table {
    struct view *view;
    enum table_kind kind;
    const char *server; /* NULL for the node's own tables */
    enum table_state state;
    bool is_walking, has_call;
    int64_t wait_ms; /* for the budget, in the present step */
    struct listing listing;
};

struct view {
    struct view_shared *shared;
    char *search;
    struct pg_walk groups;
    size_t count;
    struct table tables[];
};

static const struct {
    const char *server, *columns;
} KINDS[] = {
    [PROCESSES] = {NULL, TABLES_PROCESS_COLUMNS},
    [GROUPS] = {NULL, TABLES_GROUP_COLUMNS},
    [CHAT] = {"message_server", TABLES_CHAT_COLUMNS},
    [TOPICS] = {"pubsub", "tu"},
    [USERS] = {"user_list", "t"},
    [PHOENIX] = {NULL, "tu"},
    [PRESENCES] = {NULL, "ttn"},
};

/* MyAppWeb.Presence is what Elixir's users call 'Elixir.MyAppWeb.Presence'. */
static const char *name_in_elixir(const char *name) {
    return strncmp(name, "Elixir.", 7) == 0 ? name + 7 : name;
}

/* ---- life ---- */

static size_t names_count_listed(const char *const *names) {
    size_t count = 0;
    while (names[count])
        count++;
    return count;
}

static void view_add_table(struct view *view, enum table_kind kind, const char *server) {
    struct table *table = &view->tables[view->count++];
    table->view = view;
    table->kind = kind;
    table->server = server;
}

struct view *view_new(struct view_shared *shared, const char *search) {
    size_t count = FIXED_TABLES + names_count_listed(shared->pubsubs) + names_count_listed(shared->trackers);
    struct view *view = calloc(1, sizeof *view + count * sizeof *view->tables);
    if (!view || !(view->search = strdup(search))) {
        free(view);
        return NULL;
    }
    view->shared = shared;
    for (int kind = 0; kind < FIXED_TABLES; kind++)
        view_add_table(view, kind, KINDS[kind].server);
    for (const char *const *name = shared->pubsubs; *name; name++)
        view_add_table(view, PHOENIX, *name);
    for (const char *const *name = shared->trackers; *name; name++)
        view_add_table(view, PRESENCES, *name);
    return view;
}

void view_free(struct view *view) {
    if (!view)
        return;
    pg_walk_stop(&view->groups);
    for (size_t i = 0; i < view->count; i++)
        listing_clear(&view->tables[i].listing);
    free(view->search);
    free(view);
}

bool view_has_calls(const struct view *view) {
    for (size_t i = 0; i < view->count; i++)
        if (view->tables[i].has_call)
            return true;
    return false;
}

const char *view_search(const struct view *view) {
    return view->search;
}

/* ---- the budget ---- */

static void budget_spend(struct view_shared *shared, uint64_t cost_ns) {
    const int64_t most_ns = (int64_t)VIEW_BURST_MS * 1000000; /* another server may have a service's name, and claim any cost */
    struct mono now = mono_now();
    int64_t earned_ns = (now.ns - shared->spent_at.ns) / 100 * VIEW_BUDGET_PERCENT;
    shared->spent_ns = (shared->spent_ns > earned_ns ? shared->spent_ns - earned_ns : 0) + (cost_ns < (uint64_t)most_ns ? (int64_t)cost_ns : most_ns);
    shared->spent_at = now;
}

/* Returns 0 if the table's next slice may run now. */
static int64_t table_wait_ms(const struct table *table) {
    struct view_shared *shared = table->view->shared;
    int64_t allowed_ms = table->listing.has_complete ? VIEW_BURST_MS - VIEW_RESERVE_MS : VIEW_BURST_MS;
    budget_spend(shared, 0);
    int64_t over_ns = shared->spent_ns - allowed_ms * 1000000;
    return over_ns > 0 ? over_ns * 100 / VIEW_BUDGET_PERCENT / 1000000 + 1 : 0;
}

/* ---- walks ---- */

static void table_give_up(struct table *table, enum table_state state) {
    table->state = state;
    table->is_walking = false;
    listing_clear(&table->listing);
    if (table->kind == GROUPS)
        pg_walk_stop(&table->view->groups);
}

static void table_take(struct table *table, hm_term reply) {
    struct listing_format format = {KINDS[table->kind].columns, table->kind == PRESENCES ? name_in_elixir(table->server) : NULL, table->kind == USERS};
    int64_t began_ns = scan_cpu_ns();
    uint64_t cost_ns = 0;
    if (listing_take(&table->listing, &format, reply, &cost_ns) != HM_OK) {
        table_give_up(table, hm_match(reply, "{error, unknown_call}") ? TABLE_OFF : TABLE_SILENT);
        return;
    }
    table->state = TABLE_ANSWERS;
    table->is_walking = table->listing.place != 0;
    budget_spend(table->view->shared, cost_ns + (uint64_t)(scan_cpu_ns() - began_ns));
}

static enum hm_verdict table_on_reply(hm_process *self, void *arg, int error, hm_term reply) {
    struct table *table = arg;
    struct view_shared *shared = table->view->shared;
    (void)self;
    table->has_call = false;
    if (error)
        table_give_up(table, TABLE_SILENT);
    else
        table_take(table, reply);
    shared->on_reply(shared->arg);
    return HM_CONTINUE;
}

static hm_process *table_process(const struct table *table) {
    return registry_lookup(hm_node_of(table->view->shared->self), bytes_of(table->server, strlen(table->server)));
}

static void table_read_slice(struct table *table, hm_term request) {
    struct view *view = table->view;
    hm_node *node = hm_node_of(view->shared->self);
    struct scan scan;
    scan_begin(&scan, request);
    hm_build *reply = table->kind == PROCESSES ? tables_scan_processes(&scan, view->shared->self, &view->shared->loads)
                      : table->kind == GROUPS  ? tables_scan_groups(&scan, node, &view->groups)
                                               : tables_scan_chat(&scan, table_process(table));
    if (reply && !hm_build_error(reply))
        table_take(table, hm_build_term(reply));
    else
        table_give_up(table, TABLE_SILENT);
    hm_build_free(reply);
}

static void table_begin_slice(struct table *table) {
    hm_process *self = table->view->shared->self;
    hm_build *request = hm_build_new();
    table->view->shared->slices++;
    if (request)
        listing_put_request(&table->listing, table->view->search, request);
    bool is_built = request && !hm_build_error(request);
    if (is_built && table->kind <= CHAT)
        table_read_slice(table, hm_build_term(request));
    else if (is_built && hm_call(self, hm_to_name(table->server, NULL), hm_build_term(request), VIEW_CALL_MS, table_on_reply, table) == HM_OK)
        table->has_call = true;
    else
        table_give_up(table, TABLE_SILENT);
    hm_build_free(request);
}

struct restart_search {
    const char *name, *module; /* module: NULL for any */
    bool is_found;
};

static void restart_search_in(void *arg, const struct child_view *child) {
    struct restart_search *search = arg;
    search->is_found |= !child->pid.node && strcmp(child->id, search->name) == 0 && (!search->module || strcmp(child->module, search->module) == 0);
}

/* The application's own server may have the name of a service that does not run. */
static bool process_is_service(const hm_process *process, enum table_kind kind) {
    const struct gen_server *server = process->class == &gen_server_class ? process->state : NULL;
    return server && strcmp(server->class->module, KINDS[kind].server) == 0 && (kind != CHAT || server->class->state);
}

/* A suspended service gets no call, which would only wait in its mailbox. */
static enum table_state table_expected_state(const struct table *table) {
    if (!table->server)
        return TABLE_ANSWERS;
    const hm_process *process = table_process(table);
    if (!process) {
        struct restart_search search = {table->server, KINDS[table->kind].server, false};
        supervisor_each(hm_node_of(table->view->shared->self), restart_search_in, &search);
        return search.is_found ? TABLE_SILENT : TABLE_OFF;
    }
    if (KINDS[table->kind].server && !process_is_service(process, table->kind))
        return TABLE_OFF;
    return process->suspended || process->exiting ? TABLE_SILENT : TABLE_ANSWERS;
}

/* Returns whether the table may be asked. A silent one stays so until it has answered. */
static bool table_check(struct table *table) {
    enum table_state expected = table_expected_state(table);
    if (expected != TABLE_ANSWERS)
        table_give_up(table, expected);
    else if (table->state == TABLE_OFF)
        table->state = TABLE_ANSWERS;
    return expected == TABLE_ANSWERS;
}

void view_refresh(struct view *view) {
    for (size_t i = 0; i < view->count; i++)
        if (!view->tables[i].has_call)
            view->tables[i].is_walking = table_check(&view->tables[i]);
}

bool view_is_walking(const struct view *view) {
    for (size_t i = 0; i < view->count; i++)
        if (view->tables[i].is_walking)
            return true;
    return false;
}

/* The budget is asked once for a round, so that a large table can't starve those after it. */
int64_t view_step(struct view *view) {
    int64_t soonest_ms = -1;
    for (size_t i = 0; i < view->count; i++)
        view->tables[i].wait_ms = table_wait_ms(&view->tables[i]);
    for (size_t i = 0; i < view->count; i++) {
        struct table *table = &view->tables[i];
        if (table->is_walking && !table->has_call && !table->wait_ms && table_check(table))
            table_begin_slice(table);
        if (table->is_walking && !table->has_call && (soonest_ms < 0 || table->wait_ms < soonest_ms))
            soonest_ms = table->wait_ms;
    }
    return soonest_ms;
}

/* ---- JSON ---- */

/* The tables of one list, summed up. */
struct summary {
    uint64_t total, found;
    bool runs, is_pending;
    struct json *json;
};

static void summary_add_scope(void *arg, struct bytes name, hm_process *process) {
    struct summary *summary = arg;
    const struct pg_scope *scope = pg_scope_of(process);
    if (!scope)
        return;
    summary->runs = true;
    summary->total += scope->groups.with_members;
    if (process->suspended) /* it learns nothing from other nodes */
        json_text(summary->json, (struct hm_text){(const char *)name.at, name.size});
}

static void list_put_rows(struct json *json, const struct table *tables, size_t count, bool is_whole_match) {
    for (size_t i = 0; i < count; i++) {
        const struct listing_rows *rows = listing_shown(&tables[i].listing);
        for (size_t row = 0; row < rows->count; row++)
            if ((rows->at[row].rank >> SCAN_WEIGHT_BITS != 0) == is_whole_match)
                json_ready(json, block_bytes(rows->at[row].json));
    }
}

static void list_put(struct json *json, const struct table *tables, size_t count) {
    struct summary summary = {.json = json};
    json_begin(json, '{');
    json_key(json, "rows");
    json_begin(json, '[');
    list_put_rows(json, tables, count, true);
    list_put_rows(json, tables, count, false);
    for (size_t i = 0; i < count; i++) {
        const struct listing_rows *rows = listing_shown(&tables[i].listing);
        summary.total += rows->total;
        summary.found += rows->found;
        summary.runs |= tables[i].state != TABLE_OFF && tables[i].kind != GROUPS;
        summary.is_pending |= tables[i].state == TABLE_ANSWERS && !tables[i].listing.has_complete;
    }
    json_end(json, ']');
    json_key(json, "silent");
    json_begin(json, '[');
    for (size_t i = 0; i < count; i++) {
        if (tables[i].state == TABLE_SILENT)
            json_string(json, tables[i].server ? name_in_elixir(tables[i].server) : "metrics_http");
        if (tables[i].kind == GROUPS)
            registry_each(hm_node_of(tables[i].view->shared->self), summary_add_scope, &summary);
    }
    json_end(json, ']');
    json_key(json, "total");
    json_unsigned(json, summary.total);
    json_key(json, "found");
    json_unsigned(json, summary.found);
    json_key(json, "runs");
    json_bool(json, summary.runs);
    json_key(json, "pending");
    json_bool(json, summary.is_pending);
    json_end(json, '}');
}

/* The names of servers in one state, up to SCAN_ROWS of them. */
struct trouble {
    hm_node *node;
    struct json *json;
    enum child_state state;
    size_t count;
};

static void trouble_add_child(void *arg, const struct child_view *child) {
    struct trouble *trouble = arg;
    /* A fallback server is down while another process has its name. */
    if (child->state == trouble->state && !registry_lookup(trouble->node, bytes_of(child->id, strlen(child->id))) && trouble->count++ < SCAN_ROWS)
        json_string(trouble->json, child->id);
}

static void trouble_add_suspended(void *arg, struct bytes name, hm_process *process) {
    struct trouble *trouble = arg;
    if (process->suspended && trouble->count++ < SCAN_ROWS)
        json_text(trouble->json, (struct hm_text){(const char *)name.at, name.size});
}

static void troubles_put(struct json *json, hm_node *node) {
    struct trouble stopped = {node, json, CHILD_TERMINATED, 0}, stalled = {node, json, CHILD_RESTARTING, 0};
    json_key(json, "stopped");
    json_begin(json, '[');
    supervisor_each(node, trouble_add_child, &stopped);
    json_end(json, ']');
    json_key(json, "stalled");
    json_begin(json, '[');
    supervisor_each(node, trouble_add_child, &stalled);
    registry_each(node, trouble_add_suspended, &stalled);
    json_end(json, ']');
}

void view_put(const struct view *view, struct json *json) {
    static const char *const KEYS[FIXED_TABLES] = {[PROCESSES] = "processes", [GROUPS] = "groups", [CHAT] = "chat", [TOPICS] = "topics", [USERS] = "users"};
    size_t at = 0;
    troubles_put(json, hm_node_of(view->shared->self));
    for (; at < FIXED_TABLES; at++) {
        json_key(json, KEYS[at]);
        list_put(json, &view->tables[at], 1);
    }
    json_key(json, "phoenix");
    json_begin(json, '{');
    for (; at < view->count && view->tables[at].kind == PHOENIX; at++) {
        json_key(json, view->tables[at].server);
        list_put(json, &view->tables[at], 1);
    }
    json_end(json, '}');
    json_key(json, "presences");
    list_put(json, view->tables + at, view->count - at);
}
