/* The functions of c_src/native.c, as the library of a NIF package. */
#include <erl_nif.h>

#include "../c_src/work.h"

#define NIF(name) static ERL_NIF_TERM name(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[])

static ERL_NIF_TERM make_boolean(ErlNifEnv *env, bool value) {
    return enif_make_atom(env, value ? "true" : "false");
}

NIF(can_open) {
    char path[PATH_MAX];
    ErlNifBinary text;
    int flags;
    if (!enif_inspect_binary(env, argv[0], &text) || !enif_get_int(env, argv[1], &flags))
        return enif_make_badarg(env);
    snprintf(path, sizeof path, "%.*s", (int)text.size, (const char *)text.data);
    return make_boolean(env, work_is_open(open(path, flags)));
}

NIF(leak) {
    int mib;
    return enif_get_int(env, argv[0], &mib) ? enif_make_int(env, work_leak(mib)) : enif_make_badarg(env);
}

NIF(has_sockets) { return make_boolean(env, work_has_sockets()); }
NIF(has_temporary_files) { return make_boolean(env, work_has_temporary_files()); }
NIF(os_pid) { return enif_make_int(env, getpid()); }
NIF(crash) { return enif_make_int(env, raise(SIGSEGV)); }

static ErlNifFunc functions[] = {
    {"can_open", 2, can_open, 0},
    {"leak", 1, leak, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"has_sockets", 0, has_sockets, 0},
    {"has_temporary_files", 0, has_temporary_files, 0},
    {"os_pid", 0, os_pid, 0},
    {"crash", 0, crash, 0},
};
ERL_NIF_INIT(Elixir.MyApp.Nif, functions, NULL, NULL, NULL, NULL)
