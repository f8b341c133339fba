/* Processes, ports, resources, monitors and select. */
#include <unistd.h>

#include "report.h"

/* A is a pid, a port, a name or any other term. B is sent to it. */
void report_processes(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    ErlNifPid pid;
    ErlNifPort port;
    ErlNifEnv *message = enif_alloc_env();
    TERM(enif_make_pid(env, enif_self(env, &pid)));
    TRUTH(enif_self(message, &pid));
    TRUTH(enif_is_current_process_alive(env));
    enif_set_pid_undefined(&pid);
    TERM(enif_make_pid(env, &pid));
    if (TRUTH(enif_get_local_pid(env, a, &pid)) || TRUTH(enif_whereis_pid(env, a, &pid))) {
        TERM(enif_make_pid(env, &pid));
        TRUTH(enif_is_process_alive(env, &pid));
        TRUTH(enif_send(env, &pid, NULL, b));
        TRUTH(enif_send(env, &pid, message, enif_make_copy(message, b)));
        enif_clear_env(message);
    }
    TRUTH(enif_is_pid_undefined(&pid));
    if (TRUTH(enif_get_local_port(env, a, &port)) || TRUTH(enif_whereis_port(env, a, &port))) {
        TRUTH(enif_is_port_alive(env, &port));
        TRUTH(enif_port_command(env, &port, NULL, b));
        TRUTH(enif_port_command(env, &port, message, enif_make_copy(message, b)));
    }
    enif_free_env(message);
}

static ErlNifResourceType *plain_type, *watching_type, *callable_type;

static void on_stop(ErlNifEnv *env, void *object, ErlNifEvent fd, int is_direct_call) {
    close(fd);
}

static void on_down(ErlNifEnv *env, void *object, ErlNifPid *pid, ErlNifMonitor *monitor) {
}

static void on_call(ErlNifEnv *env, void *object, void *size) {
    *(size_t *)size = enif_sizeof_resource(object);
}

void resources_load(struct report *report, ErlNifEnv *env) {
    ErlNifResourceTypeInit callbacks = {.stop = on_stop, .down = on_down, .members = 4, .dyncall = on_call};
    ErlNifResourceFlags tried;
    TRUTH(enif_open_resource_type(env, NULL, "missing", NULL, ERL_NIF_RT_TAKEOVER, &tried));
    NUMBER(tried);
    plain_type = enif_open_resource_type(env, NULL, "plain", NULL, ERL_NIF_RT_CREATE | ERL_NIF_RT_TAKEOVER, &tried);
    NUMBER(tried);
    watching_type = enif_open_resource_type_x(env, "watching", &callbacks, ERL_NIF_RT_CREATE, NULL);
    callable_type = enif_init_resource_type(env, "callable", &callbacks, ERL_NIF_RT_CREATE, NULL);
}

static void report_monitors(struct report *report, ErlNifEnv *env, void *object, const ErlNifPid *pid) {
    ErlNifMonitor first, second;
    if (NUMBER(enif_monitor_process(env, object, pid, &first)) != 0 || enif_monitor_process(env, object, pid, &second) != 0)
        return;
    ERL_NIF_TERM term = enif_make_monitor_term(env, &first);
    TRUTH(enif_is_ref(env, term));
    TRUTH(enif_is_identical(term, enif_make_monitor_term(env, &first)));
    TRUTH(enif_is_identical(term, enif_make_monitor_term(env, &second)));
    TRUTH(enif_compare_monitors(&first, &first));
    TRUTH(enif_compare_monitors(&first, &second));
    TRUTH((enif_compare_monitors(&first, &second) < 0) == (enif_compare_monitors(&second, &first) > 0));
    TRUTH(enif_demonitor_process(env, object, &first));
    TRUTH(enif_demonitor_process(env, object, &first));
    TRUTH(enif_demonitor_process(env, object, &second));
    TRUTH(enif_is_identical(term, enif_make_monitor_term(env, &first)));
}

/* The pipe never becomes readable, because its other end is never closed. */
static void report_select(struct report *report, ErlNifEnv *env, void *object, ERL_NIF_TERM message) {
    static int ends[2] = {-1, -1};
    ERL_NIF_TERM undefined = enif_make_atom(env, "undefined");
    if (ends[0] < 0 && pipe(ends) != 0)
        return;
    int fd = dup(ends[0]);
    NUMBER(enif_select(env, -1, ERL_NIF_SELECT_READ, object, NULL, undefined));
    NUMBER(enif_select_read(env, fd, object, NULL, message, NULL));
    NUMBER(enif_select(env, fd, ERL_NIF_SELECT_READ | ERL_NIF_SELECT_CANCEL, object, NULL, undefined));
    NUMBER(enif_select(env, fd, ERL_NIF_SELECT_READ | ERL_NIF_SELECT_CANCEL, object, NULL, undefined));
    TRUTH(enif_select(env, fd, ERL_NIF_SELECT_STOP, object, NULL, undefined) & (ERL_NIF_SELECT_STOP_CALLED | ERL_NIF_SELECT_STOP_SCHEDULED));
}

static void report_resource(struct report *report, ErlNifEnv *env, ErlNifResourceType *type, const char *name, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    void *object = memcpy(enif_alloc_resource(type, 5), "bytes", 5), *found = NULL;
    ERL_NIF_TERM term = enif_make_resource(env, object), module = enif_make_atom(env, "terms_nif");
    ErlNifPid pid;
    size_t size = 0;
    enif_keep_resource(object);
    enif_release_resource(object);
    NUMBER(enif_term_type(env, term));
    TRUTH(enif_is_identical(term, enif_make_resource(env, object)));
    TRUTH(enif_get_resource(env, term, plain_type, &found) && found == object);
    TRUTH(enif_get_resource(env, b, type, &found));
    TERM(enif_make_resource_binary(env, object, object, enif_sizeof_resource(object)));
    TRUTH(enif_dynamic_resource_call(env, module, enif_make_atom(env, name), term, &size));
    TRUTH(enif_dynamic_resource_call(env, module, enif_make_atom(env, "missing"), term, &size));
    TRUTH(enif_dynamic_resource_call(env, enif_make_atom(env, "lists"), enif_make_atom(env, name), term, &size));
    TRUTH(enif_dynamic_resource_call(env, module, enif_make_atom(env, name), b, &size));
    NUMBER(size);
    if (!enif_get_local_pid(env, a, &pid))
        enif_set_pid_undefined(&pid);
    report_monitors(report, env, object, &pid);
    if (type != plain_type)
        report_select(report, env, object, b);
    enif_release_resource(object);
}

/* A is the process to monitor, and B any term. */
void report_resources(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    report_resource(report, env, plain_type, "plain", a, b);
    report_resource(report, env, watching_type, "watching", a, b);
    report_resource(report, env, callable_type, "callable", a, b);
}
