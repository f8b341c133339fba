/*
 * NIF libraries that cannot be loaded. The Makefile defines REFUSED_version, REFUSED_symbol, REFUSED_duplicate, REFUSED_function or REFUSED_size.
 */
#include <erl_nif.h>

int enif_of_the_future(void);
ErlNifEntry *nif_init(void);

#ifdef REFUSED_size
char too_large_for_a_small_sandbox[1 << 30];
#endif

static ERL_NIF_TERM echo(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    return argc ? argv[0] : enif_make_badarg(env);
}

ErlNifEntry *nif_init(void) {
    static ErlNifFunc functions[] = {{"echo", 1, echo, 0}, {"added", 1, echo, 0}};
    static ErlNifEntry entry = {.major = ERL_NIF_MAJOR_VERSION, .minor = ERL_NIF_MINOR_VERSION, .name = "probe_nif", .num_of_funcs = 2, .funcs = functions};
#if defined REFUSED_version
    entry.minor = 99;
#elif defined REFUSED_symbol
    entry.minor = enif_of_the_future();
#elif defined REFUSED_duplicate
    functions[1] = functions[0];
#elif defined REFUSED_function
    entry.name = "growing_nif"; /* only a later version of that module has added/1 */
#endif
    return &entry;
}
