/* A NIF library for worker_memory_SUITE: large resources, a leak, and buffered files. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <erl_nif.h>

#define UNUSED __attribute__((unused))
#define NIF(name) static ERL_NIF_TERM name(ErlNifEnv *env, UNUSED int argc, UNUSED const ERL_NIF_TERM argv[])

enum { FRAME_BYTES = 4 << 20, PATH_BYTES = 4096 };

static ErlNifResourceType *frame_type, *journal_type, *sibling_type;
static atomic_int frames, siblings_running, siblings_done, siblings_overlapped;

static ERL_NIF_TERM give(ErlNifEnv *env, void *object) {
    ERL_NIF_TERM term = enif_make_resource(env, object);
    enif_release_resource(object);
    return term;
}

static void *frame_new(void) {
    frames++;
    return memset(enif_alloc_resource(frame_type, FRAME_BYTES), 1, FRAME_BYTES);
}

static void frame_destroy(UNUSED ErlNifEnv *env, UNUSED void *object) {
    frames--;
}

NIF(frame) {
    return give(env, frame_new());
}

NIF(alive) {
    return enif_make_int(env, frames);
}

NIF(leak_and_hang) {
    for (int i = 0; i < 40; i++)
        frame_new();
    return enif_make_uint(env, sleep(60));
}

/* It is slow, and leaves the file to be flushed at the exit. */
static void journal_destroy(UNUSED ErlNifEnv *env, void *file) {
    usleep(50000);
    fputs("end", *(FILE **)file);
}

NIF(journal) {
    char path[PATH_BYTES];
    FILE **file = enif_alloc_resource(journal_type, sizeof(FILE *));
    enif_get_string(env, argv[0], path, sizeof path, ERL_NIF_LATIN1);
    *file = fopen(path, "w");
    if (!*file)
        abort();
    fputs("begin ", *file);
    return give(env, file);
}

static void sibling_destroy(UNUSED ErlNifEnv *env, UNUSED void *object) {
    siblings_overlapped += siblings_running++;
    usleep(20000);
    siblings_running--;
    siblings_done++;
}

NIF(sibling) {
    return give(env, enif_alloc_resource(sibling_type, 1));
}

/* Returns how many siblings were destroyed, and how many of them beside another one. */
NIF(destroyed_siblings) {
    ERL_NIF_TERM done = enif_make_int(env, siblings_done);
    return enif_make_tuple2(env, done, enif_make_int(env, siblings_overlapped));
}

/* Leaves a file locked by this thread, as a blocked fgets does. */
NIF(lock_input) {
    FILE *input = fopen("/dev/null", "r");
    if (!input)
        abort();
    flockfile(input);
    return enif_make_atom(env, "ok");
}

NIF(os_pid) {
    return enif_make_int(env, getpid());
}

static int load(ErlNifEnv *env, UNUSED void **private_data, UNUSED ERL_NIF_TERM info) {
    frame_type = enif_open_resource_type(env, NULL, "frame", frame_destroy, ERL_NIF_RT_CREATE, NULL);
    journal_type = enif_open_resource_type(env, NULL, "journal", journal_destroy, ERL_NIF_RT_CREATE, NULL);
    sibling_type = enif_open_resource_type(env, NULL, "sibling", sibling_destroy, ERL_NIF_RT_CREATE, NULL);
    return 0;
}

static ErlNifFunc functions[] = {
    {"frame", 0, frame, 0},     {"alive", 0, alive, 0},   {"leak_and_hang", 0, leak_and_hang, 0},
    {"journal", 1, journal, 0}, {"os_pid", 0, os_pid, 0}, {"lock_input", 0, lock_input, 0},
    {"sibling", 0, sibling, 0}, {"destroyed_siblings", 0, destroyed_siblings, 0},
};

ERL_NIF_INIT(memory_nif, functions, load, NULL, NULL, NULL)
