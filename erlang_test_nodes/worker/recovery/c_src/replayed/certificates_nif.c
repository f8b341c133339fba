/* The library of fast_tls.erl. It has one domain. */
#include <erl_nif.h>
#include <stdbool.h>

#define NIF(name) static ERL_NIF_TERM nif_##name(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[])

static bool has_domain;

NIF(add) {
    has_domain = true;
    return enif_make_atom(env, "ok");
}

NIF(delete) {
    bool had_domain = has_domain;
    has_domain = false;
    return enif_make_atom(env, had_domain ? "true" : "false");
}

static ErlNifFunc functions[] = {{"add_certfile_nif", 1, nif_add, 0}, {"delete_certfile_nif", 1, nif_delete, 0}};

ERL_NIF_INIT(fast_tls, functions, NULL, NULL, NULL, NULL)
