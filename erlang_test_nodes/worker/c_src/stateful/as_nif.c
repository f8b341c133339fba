/* stateful.h as a NIF library. Its module is stateful_nif.erl. */
#include <erl_nif.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "stateful.h"

#define NIF(name) static ERL_NIF_TERM nif_##name(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[])

static ErlNifResourceType *document_type, *relay_type, *watcher_type;
static _Atomic int document_count;

static ERL_NIF_TERM with_number(ErlNifEnv *env, ERL_NIF_TERM term, void (*function)(int)) {
    int number;
    if (!enif_get_int(env, term, &number))
        return enif_make_badarg(env);
    function(number);
    return enif_make_atom(env, "ok");
}

static int get_path(ErlNifEnv *env, ERL_NIF_TERM term, char path[PATH_MAX]) {
    ErlNifBinary binary;
    if (!enif_inspect_binary(env, term, &binary) || binary.size >= PATH_MAX)
        return 0;
    memcpy(path, binary.data, binary.size);
    path[binary.size] = 0;
    return 1;
}

static ERL_NIF_TERM with_path(ErlNifEnv *env, ERL_NIF_TERM term, void (*function)(const char *)) {
    char path[PATH_MAX];
    if (!get_path(env, term, path))
        return enif_make_badarg(env);
    function(path);
    return enif_make_atom(env, "ok");
}

static int is_document(ErlNifEnv *env, ERL_NIF_TERM term) {
    void *document;
    return enif_get_resource(env, term, document_type, &document);
}

NIF(set) { return with_number(env, argv[0], stateful_set); }
NIF(wait) { return with_path(env, argv[0], stateful_wait); }
NIF(leak) { return with_number(env, argv[0], stateful_leak); }
NIF(journal) { return with_path(env, argv[0], stateful_journal); }
NIF(quit) { return with_number(env, argv[0], _exit); }
NIF(crash) { abort(); }
NIF(documents) { return enif_make_int(env, document_count); }
NIF(touch) { return is_document(env, argv[0]) ? enif_make_atom(env, "ok") : enif_make_badarg(env); }

NIF(leak_and_wait) {
    with_number(env, argv[0], stateful_leak);
    return with_path(env, argv[1], stateful_wait);
}

NIF(access) {
    char path[PATH_MAX];
    return get_path(env, argv[0], path) ? enif_make_atom(env, stateful_access(path)) : enif_make_badarg(env);
}

NIF(delete) {
    char path[PATH_MAX];
    return get_path(env, argv[0], path) ? enif_make_int(env, unlink(path)) : enif_make_badarg(env);
}

NIF(resolves) {
    char path[PATH_MAX], whole[PATH_MAX];
    return get_path(env, argv[0], path) ? enif_make_atom(env, realpath(path, whole) ? "true" : "false") : enif_make_badarg(env);
}

NIF(enter) {
    char path[PATH_MAX];
    return get_path(env, argv[0], path) ? enif_make_int(env, chdir(path)) : enif_make_badarg(env);
}

NIF(read_setting) {
    char path[PATH_MAX], failure[16];
    if (!get_path(env, argv[0], path) || !enif_get_atom(env, argv[1], failure, sizeof failure, ERL_NIF_LATIN1))
        return enif_make_badarg(env);
    if (stateful_read(path, failure))
        return enif_make_atom(env, "ok");
    return strcmp(failure, "error") == 0 ? argv[1] : enif_make_badarg(env);
}

NIF(open) {
    struct document *document = enif_alloc_resource(document_type, sizeof *document);
    stateful_open(document);
    document_count++;
    ERL_NIF_TERM term = enif_make_resource(env, document);
    enif_release_resource(document);
    return term;
}

NIF(state) {
    for (ERL_NIF_TERM head, rest = argv[0]; enif_get_list_cell(env, rest, &head, &rest);)
        if (!is_document(env, head))
            return enif_make_badarg(env);
    int state[STATEFUL_MAX_STATE];
    ERL_NIF_TERM list = enif_make_list(env, 0);
    for (unsigned left = stateful_state(state); left > 0; left--)
        list = enif_make_list_cell(env, enif_make_int(env, state[left - 1]), list);
    return list;
}

NIF(set_and_return) {
    nif_set(env, argc, argv);
    return argv[1];
}

NIF(set_if_alive) {
    ErlNifPid caller;
    if (enif_is_current_process_alive(env) && enif_is_process_alive(env, enif_self(env, &caller)))
        return nif_set(env, argc, argv);
    return enif_make_atom(env, "ok");
}

NIF(set_later_if_alive) { return enif_schedule_nif(env, "set_if_alive", ERL_NIF_DIRTY_JOB_IO_BOUND, nif_set_if_alive, argc, argv); }

NIF(set_and_monitor) {
    ErlNifPid caller;
    void *watcher = enif_alloc_resource(watcher_type, 1);
    int error = enif_monitor_process(env, watcher, enif_self(env, &caller), NULL);
    enif_release_resource(watcher);
    if (error)
        return enif_is_identical(argv[1], enif_make_atom(env, "raise")) ? enif_make_badarg(env) : argv[1];
    return nif_set(env, argc, argv);
}

static void watcher_on_down(ErlNifEnv *env, void *watcher, ErlNifPid *pid, ErlNifMonitor *monitor) {}

static ErlNifPid subscribers[STATEFUL_MAX_STATE];
static size_t subscriber_count;

NIF(subscribe) {
    enif_send(env, enif_self(env, &subscribers[subscriber_count++]), NULL, enif_make_atom(env, "confirmed"));
    return enif_make_atom(env, "ok");
}

NIF(publish) {
    for (size_t i = 0; i < subscriber_count; i++)
        enif_send(env, &subscribers[i], NULL, enif_make_atom(env, "event"));
    return enif_make_atom(env, "ok");
}

static char listener[64];

NIF(listen) {
    ErlNifPid caller;
    enif_snprintf(listener, sizeof listener, "%T", enif_make_pid(env, enif_self(env, &caller)));
    return enif_make_atom(env, "ok");
}

NIF(listener) { return enif_make_string(env, listener, ERL_NIF_LATIN1); }

static void document_destroy(ErlNifEnv *env, void *document) {
    stateful_close(document);
    document_count--;
}

static ERL_NIF_TERM make_relay(ErlNifEnv *env, const ErlNifPid *janitor) {
    ErlNifPid *relay = enif_alloc_resource(relay_type, sizeof *relay);
    *relay = *janitor;
    ERL_NIF_TERM term = enif_make_resource(env, relay);
    enif_release_resource(relay);
    return term;
}

NIF(relay) {
    ErlNifPid janitor;
    return enif_get_local_pid(env, argv[0], &janitor) ? make_relay(env, &janitor) : enif_make_badarg(env);
}

static void relay_destroy(ErlNifEnv *env, void *janitor) {
    ERL_NIF_TERM next = make_relay(env, janitor);
    if (enif_is_process_alive(env, janitor))
        enif_send(env, janitor, NULL, next);
}

static int load(ErlNifEnv *env, void **data, ERL_NIF_TERM info) {
    document_type = enif_open_resource_type(env, NULL, "document", document_destroy, ERL_NIF_RT_CREATE, NULL);
    relay_type = enif_open_resource_type(env, NULL, "relay", relay_destroy, ERL_NIF_RT_CREATE, NULL);
    watcher_type = enif_open_resource_type_x(env, "watcher", &(ErlNifResourceTypeInit){.down = watcher_on_down}, ERL_NIF_RT_CREATE, NULL);
    return !document_type || !relay_type || !watcher_type;
}

static ErlNifFunc functions[] = {
    {"set", 1, nif_set, 0},
    {"wait", 1, nif_wait, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"leak", 1, nif_leak, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"leak_and_wait", 2, nif_leak_and_wait, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"journal", 1, nif_journal, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"quit", 1, nif_quit, 0},
    {"crash", 0, nif_crash, 0},
    {"access", 1, nif_access, 0},
    {"delete", 1, nif_delete, 0},
    {"resolves", 1, nif_resolves, 0},
    {"enter", 1, nif_enter, 0},
    {"read_setting", 2, nif_read_setting, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"relay", 1, nif_relay, 0},
    {"documents", 0, nif_documents, 0},
    {"touch", 1, nif_touch, 0},
    {"set_and_return", 2, nif_set_and_return, 0},
    {"set_later_if_alive", 1, nif_set_later_if_alive, 0},
    {"set_and_monitor", 2, nif_set_and_monitor, 0},
    {"subscribe", 1, nif_subscribe, 0},
    {"publish", 0, nif_publish, 0},
    {"listen", 0, nif_listen, 0},
    {"listener", 0, nif_listener, 0},
    {"open", 0, nif_open, 0},
    {"state", 1, nif_state, 0},
};

ERL_NIF_INIT(stateful_nif, functions, load, NULL, NULL, NULL)
