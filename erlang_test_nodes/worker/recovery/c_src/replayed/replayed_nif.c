/* The library of replayed_nif.erl, which says what the functions do. */
#include <erl_nif.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#define NIF(name) static ERL_NIF_TERM nif_##name(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[])

enum { MAX_LISTS = 64, MAX_ROLES = 64, DEFAULT_THRESHOLD = 50, OPTIONS = 2 };

/* A process has a role until it exits. */
struct role {
    ERL_NIF_TERM name; /* an atom, or 0 in a free entry */
    ErlNifPid pid;
    ErlNifMonitor monitor;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for the roles, which a callback changes too */
static struct role roles[MAX_ROLES];
static void *watcher;
static ErlNifPid listener;
static bool flag;
static int lists[MAX_LISTS], list_count, model, threshold = DEFAULT_THRESHOLD, options[OPTIONS];

static ERL_NIF_TERM verdict(ErlNifEnv *env, bool is_ok) { return enif_make_atom(env, is_ok ? "ok" : "error"); }

/* Returns 0 without the file. */
static int read_digit(ErlNifEnv *env, ERL_NIF_TERM name) {
    char path[PATH_MAX];
    FILE *file = enif_get_string(env, name, path, sizeof path, ERL_NIF_LATIN1) > 0 ? fopen(path, "re") : NULL;
    if (!file)
        return 0;
    int digit = fgetc(file) - '0';
    return fclose(file) == 0 ? digit : 0;
}

NIF(add_list) {
    int digit = read_digit(env, argv[0]);
    if (!digit || list_count == MAX_LISTS)
        return enif_make_badarg(env);
    lists[list_count++] = digit;
    return verdict(env, true);
}

NIF(load_model) {
    int digit = read_digit(env, argv[0]);
    if (!digit)
        return verdict(env, false);
    model = digit;
    threshold = DEFAULT_THRESHOLD;
    return verdict(env, true);
}

NIF(tune) { return verdict(env, enif_get_int(env, argv[0], &threshold)); }

static ERL_NIF_TERM boolean(ErlNifEnv *env, bool value) { return enif_make_atom(env, value ? "true" : "false"); }

NIF(set_option) {
    unsigned key;
    int value;
    if (!enif_get_uint(env, argv[0], &key) || key >= OPTIONS || !enif_get_int(env, argv[1], &value))
        return enif_make_badarg(env);
    if (value != 0)
        options[key] = value;
    return boolean(env, value != 0);
}

NIF(toggle) {
    flag = !flag;
    return boolean(env, !flag);
}

/* Without a pid, it finds the role of any process. */
static struct role *find_role(ERL_NIF_TERM name, const ErlNifPid *pid) {
    for (struct role *role = roles; role < roles + MAX_ROLES; role++)
        if (role->name == name && (!pid || enif_compare_pids(pid, &role->pid) == 0))
            return role;
    return NULL;
}

static ERL_NIF_TERM add_role(ErlNifEnv *env, const char *text, ErlNifPid pid, bool is_exclusive) {
    ERL_NIF_TERM name = enif_make_atom(env, text);
    pthread_mutex_lock(&lock);
    struct role *role = find_role(name, is_exclusive ? NULL : &pid) ? NULL : find_role(0, NULL);
    bool is_added = role && enif_monitor_process(env, watcher, &pid, &role->monitor) == 0;
    if (is_added)
        role->name = name, role->pid = pid;
    pthread_mutex_unlock(&lock);
    return verdict(env, is_added);
}

static ErlNifPid argument_or_caller(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    ErlNifPid pid;
    if (argc == 0 || !enif_get_local_pid(env, argv[0], &pid))
        enif_self(env, &pid);
    return pid;
}

NIF(subscribe) { return add_role(env, "subscriber", argument_or_caller(env, argc, argv), false); }
NIF(claim) { return add_role(env, "owner", argument_or_caller(env, argc, argv), true); }

NIF(unsubscribe) {
    ErlNifPid pid = argument_or_caller(env, argc, argv);
    pthread_mutex_lock(&lock);
    struct role *role = find_role(enif_make_atom(env, "subscriber"), &pid);
    if (role) {
        role->name = 0;
        enif_demonitor_process(env, watcher, &role->monitor);
    }
    pthread_mutex_unlock(&lock);
    return verdict(env, role);
}

NIF(set_listener) {
    listener = argument_or_caller(env, argc, argv);
    return verdict(env, true);
}

NIF(start_listener) {
    ErlNifPid pid = argument_or_caller(env, argc, argv);
    return enif_compare_pids(&pid, &listener) == 0 ? add_role(env, "listener", pid, false) : verdict(env, false);
}

static int imports, retained;

NIF(retain) { return verdict(env, ++retained > 0); }
NIF(release) { return verdict(env, --retained >= 0); }

NIF(import) {
    char path[4096];
    ErlNifBinary name;
    if (!enif_inspect_iolist_as_binary(env, argv[0], &name))
        return enif_make_badarg(env);
    snprintf(path, sizeof path, "%.*s", (int)name.size, (const char *)name.data);
    imports++;
    return verdict(env, access(path, F_OK) == 0);
}

NIF(imports) { return enif_make_int(env, imports); }
NIF(check_import) { return verdict(env, imports > 0); }

NIF(state) {
    ERL_NIF_TERM digits = enif_make_list(env, 0), held = digits;
    for (int left = list_count; left > 0; left--)
        digits = enif_make_list_cell(env, enif_make_int(env, lists[left - 1]), digits);
    pthread_mutex_lock(&lock);
    for (struct role *role = roles; role < roles + MAX_ROLES; role++)
        if (role->name)
            held = enif_make_list_cell(env, enif_make_tuple2(env, role->name, enif_make_pid(env, &role->pid)), held);
    pthread_mutex_unlock(&lock);
    ERL_NIF_TERM values = enif_make_list2(env, enif_make_int(env, options[0]), enif_make_int(env, options[1]));
    ERL_NIF_TERM settings = enif_make_tuple5(env, digits, enif_make_int(env, model), enif_make_int(env, threshold), values, boolean(env, flag));
    return enif_make_tuple2(env, settings, held);
}

NIF(hold) {
    char path[PATH_MAX];
    ErlNifPid pid;
    if (enif_get_string(env, argv[0], path, sizeof path, ERL_NIF_LATIN1) <= 0 || !enif_get_local_pid(env, argv[1], &pid))
        return enif_make_badarg(env);
    enif_send(env, &pid, NULL, enif_make_tuple2(env, enif_make_atom(env, "held"), argv[2]));
    while (access(path, F_OK) == 0)
        usleep(200);
    return enif_make_tuple2(env, nif_state(env, 0, argv), enif_make_int(env, retained));
}

static void watcher_on_down(ErlNifEnv *env, void *object, ErlNifPid *pid, ErlNifMonitor *monitor) {
    pthread_mutex_lock(&lock);
    for (struct role *role = roles; role < roles + MAX_ROLES; role++)
        if (role->name && enif_compare_pids(pid, &role->pid) == 0)
            role->name = 0;
    pthread_mutex_unlock(&lock);
}

static int load(ErlNifEnv *env, void **data, ERL_NIF_TERM info) {
    ErlNifResourceType *type = enif_open_resource_type_x(env, "watcher", &(ErlNifResourceTypeInit){.down = watcher_on_down}, ERL_NIF_RT_CREATE, NULL);
    watcher = type ? enif_alloc_resource(type, 1) : NULL;
    return !watcher;
}

static ErlNifFunc functions[] = {
    {"add_list", 1, nif_add_list, 0},
    {"load_model", 1, nif_load_model, 0},
    {"tune", 1, nif_tune, 0},
    {"set_option", 2, nif_set_option, 0},
    {"toggle", 0, nif_toggle, 0},
    {"subscribe", 0, nif_subscribe, 0},
    {"subscribe", 1, nif_subscribe, 0},
    {"unsubscribe", 0, nif_unsubscribe, 0},
    {"unsubscribe", 1, nif_unsubscribe, 0},
    {"claim", 0, nif_claim, 0},
    {"claim", 1, nif_claim, 0},
    {"set_listener", 0, nif_set_listener, 0},
    {"set_listener", 1, nif_set_listener, 0},
    {"start_listener", 0, nif_start_listener, 0},
    {"start_listener", 1, nif_start_listener, 0},
    {"import", 2, nif_import, 0},
    {"import_more", 2, nif_import, 0},
    {"imports", 0, nif_imports, 0},
    {"check_import", 0, nif_check_import, 0},
    {"retain", 0, nif_retain, 0},
    {"release", 0, nif_release, 0},
    {"hold", 3, nif_hold, 0},
    {"state", 0, nif_state, 0},
};

ERL_NIF_INIT(replayed_nif, functions, load, NULL, NULL, NULL)
