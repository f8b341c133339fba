/* The attempts as a NIF library, for attempts_nif.erl. */
#include <erl_nif.h>
#include <stdio.h>
#include <string.h>

#include "attempts.h"

static ERL_NIF_TERM answer(ErlNifEnv *env, const char *outcome) {
    ERL_NIF_TERM binary;
    memcpy(enif_make_new_binary(env, strlen(outcome), &binary), outcome, strlen(outcome));
    return binary;
}

static ERL_NIF_TERM try_with(ErlNifEnv *env, ERL_NIF_TERM argument, const char *(*attempt)(const char *)) {
    char request[REQUEST_BYTES];
    ErlNifBinary given;
    if (!enif_inspect_binary(env, argument, &given))
        return enif_make_badarg(env);
    snprintf(request, sizeof request, "%.*s", (int)given.size, (const char *)given.data);
    return answer(env, attempt(request));
}

static ERL_NIF_TERM here(ErlNifEnv *env, int count, const ERL_NIF_TERM arguments[]) {
    (void)count;
    return try_with(env, arguments[0], attempt_here);
}

static ERL_NIF_TERM in_thread(ErlNifEnv *env, int count, const ERL_NIF_TERM arguments[]) {
    (void)count;
    return try_with(env, arguments[0], attempt_in_thread);
}

static ERL_NIF_TERM of_constructor(ErlNifEnv *env, int count, const ERL_NIF_TERM arguments[]) {
    (void)count;
    (void)arguments;
    return answer(env, attempts_of_constructor());
}

static ERL_NIF_TERM tmpdir(ErlNifEnv *env, int count, const ERL_NIF_TERM arguments[]) {
    char value[REQUEST_BYTES];
    size_t size = sizeof value;
    (void)count;
    (void)arguments;
    return enif_getenv("TMPDIR", value, &size) == 0 ? answer(env, value) : enif_make_badarg(env);
}

static ErlNifFunc functions[] = {{"here", 1, here, 0}, {"in_thread", 1, in_thread, 0}, {"of_constructor", 0, of_constructor, 0},
                                 {"tmpdir", 0, tmpdir, 0}};

ERL_NIF_INIT(attempts_nif, functions, NULL, NULL, NULL, NULL)
