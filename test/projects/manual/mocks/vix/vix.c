/* The NIFs of the mock of vix. head() opens a file, so it fails if a page's sandbox lacks that path. */
#include <erl_nif.h>
#include <stdio.h>

enum { HEAD_BYTES = 4 };

static ERL_NIF_TERM head(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    (void)argc;
    char path[FILENAME_MAX];
    if (enif_get_string(env, argv[0], path, sizeof path, ERL_NIF_LATIN1) <= 0)
        return enif_make_badarg(env);
    FILE *file = fopen(path, "rb");
    if (!file)
        return enif_make_badarg(env);
    ERL_NIF_TERM bytes;
    size_t count = fread(enif_make_new_binary(env, HEAD_BYTES, &bytes), HEAD_BYTES, 1, file);
    return fclose(file) == 0 && count == 1 ? bytes : enif_make_badarg(env);
}

static ERL_NIF_TERM version(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    (void)argc;
    (void)argv;
    return enif_make_string(env, "8.14.1", ERL_NIF_LATIN1);
}

static ErlNifFunc functions[] = {{"head", 1, head, 0}, {"version", 0, version, 0}};

ERL_NIF_INIT(Elixir.Vix.Nif, functions, NULL, NULL, NULL, NULL)
