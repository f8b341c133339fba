/* A NIF library for worker_replies_SUITE. It has wasmex's name, and replies from a thread as wasmex does. */
#include <unistd.h>

#include <erl_nif.h>

#define UNUSED __attribute__((unused))
#define NIF(name) static ERL_NIF_TERM name(UNUSED ErlNifEnv *env, UNUSED int argc, UNUSED const ERL_NIF_TERM argv[])

/* The latest request */
static ErlNifEnv *kept;
static ErlNifPid receiver;
static ERL_NIF_TERM tag;

/* request(Result, {Pid, Tag}, Timeout) returns Result, or exits if that is a number. */
NIF(request) {
    int status, arity;
    const ERL_NIF_TERM *from;
    if (enif_get_int(env, argv[0], &status)) _exit(status);
    if (!enif_get_tuple(env, argv[1], &arity, &from) || arity != 2 || !enif_get_local_pid(env, from[0], &receiver)) {
        return enif_make_badarg(env);
    }
    if (!kept) kept = enif_alloc_env();
    tag = enif_make_copy(kept, from[1]);
    return argv[0];
}

static void *reply_send(UNUSED void *argument) {
    ErlNifEnv *env = enif_alloc_env();
    enif_send(NULL, &receiver, env, enif_make_tuple2(env, enif_make_copy(env, tag), enif_make_atom(env, "done")));
    enif_free_env(env);
    return NULL;
}

NIF(reply) {
    ErlNifTid thread;
    if (enif_thread_create("reply", &thread, reply_send, NULL, NULL) != 0) return enif_make_badarg(env);
    enif_thread_join(thread, NULL);
    return enif_make_atom(env, "ok");
}

NIF(ignore) { return enif_make_atom(env, "ok"); }

static ErlNifResourceType *object_type;

/* objects(Count) returns a list of new resources. */
NIF(objects) {
    int count;
    if (!enif_get_int(env, argv[0], &count)) return enif_make_badarg(env);
    ERL_NIF_TERM list = enif_make_list(env, 0);
    for (int i = 0; i < count; i++) {
        void *object = enif_alloc_resource(object_type, 1);
        list = enif_make_list_cell(env, enif_make_resource(env, object), list);
        enif_release_resource(object);
    }
    return list;
}

static int load(ErlNifEnv *env, UNUSED void **data, UNUSED ERL_NIF_TERM info) {
    object_type = enif_open_resource_type(env, NULL, "object", NULL, ERL_NIF_RT_CREATE, NULL);
    return !object_type;
}

static ErlNifFunc functions[] = {
    {"request", 3, request, 0}, {"reply", 0, reply, 0}, {"ignore", 1, ignore, 0}, {"objects", 1, objects, 0}};

ERL_NIF_INIT(Elixir.Wasmex.Native, functions, load, NULL, NULL, NULL)
