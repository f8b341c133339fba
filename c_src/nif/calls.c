#include "nif/calls.h"

#include <stdlib.h>

#include "nif/cleanup.h"
#include "nif/clock.h"
#include "nif/fatal.h"
#include "nif/library.h"

enum { NAME_MAX_BYTES = 255, FULL_TIMESLICE = 100 };

struct call {
    struct job job;
    uint64_t id;
    bool is_shared;
    ERL_NIF_TERM name;
    ErlNifEnv env; /* env.scheduled is the next step */
};

static atomic_uint calls_running;

static bool call_finish(struct call *call, ERL_NIF_TERM value) {
    ErlNifEnv *env = &call->env;
    if (env->exception == TERM_NONE && (value == TERM_NONE || value == TERM_SCHEDULED))
        enif_make_badarg(env);
    bool raises = env->exception != TERM_NONE;
    ERL_NIF_TERM how = enif_make_atom(env, raises ? "raise" : "return");
    uint64_t round = cleanup_begin(); /* the env may hold the last reference to a resource */
    calls_running--;
    link_answer(call->id, enif_make_tuple(env, 3, enif_make_int(env, 0), how, raises ? env->exception : value), call->is_shared);
    enif_clear_env(env);
    cleanup_end(round);
    free(call);
    return false;
}

static bool call_step(struct job *job) {
    struct call *call = (struct call *)job;
    ErlNifEnv *env = &call->env;
    ERL_NIF_TERM (*function)(ErlNifEnv *, int, const ERL_NIF_TERM[]) = env->scheduled.function;
    env->scheduled.function = NULL;
    env->timeslice_percent = 0;
    ERL_NIF_TERM value = function(env, env->scheduled.argc, env->scheduled.argv);
    if (!env->scheduled.function || env->exception != TERM_NONE)
        return call_finish(call, value);
    job->kind = env->scheduled.flags;
    return true;
}

/*
 * Runs as a normal job, which cannot start while the library is being loaded.
 *
 * Only a call that runs alone waits for destructors. With several calls, a destructor may need a lock that a long call holds, and this call may be the one
 * that interrupts it. A call through shared memory does not wait, because the VM has not looked for unused resources before it.
 */
static bool call_begin(struct job *job) {
    struct call *call = (struct call *)job;
    if (calls_running++ == 0 && !call->is_shared)
        cleanup_await();
    const ErlNifFunc *function = library_find(call->name, (unsigned)call->env.scheduled.argc);
    if (!function)
        return call_finish(call, enif_raise_exception(&call->env, enif_make_atom(&call->env, "undef")));
    call->env.scheduled.function = function->fptr;
    job->run = call_step;
    job->kind = function->flags;
    return job->kind == JOB_NORMAL ? call_step(job) : true;
}

/* [0, Module, Function, Arguments] */
static bool call_parse(struct call *call, ERL_NIF_TERM request) {
    ErlNifEnv *env = &call->env;
    ERL_NIF_TERM elements[4];
    unsigned count;
    for (int i = 0; i < 4; i++)
        if (!enif_get_list_cell(env, request, &elements[i], &request))
            return false;
    ERL_NIF_TERM arguments = elements[3];
    if (!enif_get_list_length(env, arguments, &count))
        return false;
    call->name = elements[2];
    env->scheduled.argc = (int)count;
    env->scheduled.argv = env_allocate(env, (count + 1) * sizeof(ERL_NIF_TERM));
    for (unsigned i = 0; i < count; i++)
        enif_get_list_cell(env, arguments, &env->scheduled.argv[i], &arguments);
    return true;
}

struct job *calls_new_job(struct link_frame *frame, bool is_shared) {
    struct call *call = nif_allocate(sizeof *call);
    *call = (struct call){.job = {.run = call_begin, .kind = JOB_NORMAL}, .id = reader_u64(&frame->rest), .is_shared = is_shared};
    ErlNifTime monotonic_ns = (ErlNifTime)reader_u64(&frame->rest);
    nif_clock_set(monotonic_ns, (ErlNifTime)reader_u64(&frame->rest));
    call->env.caller = link_take_term(frame, &call->env);
    if (!call_parse(call, link_take_term(frame, &call->env)))
        nif_fatal("a call frame is malformed");
    return &call->job;
}

ERL_NIF_TERM enif_schedule_nif(ErlNifEnv *env, const char *name, int flags, ERL_NIF_TERM (*function)(ErlNifEnv *, int, const ERL_NIF_TERM[]), int argc,
                               const ERL_NIF_TERM argv[]) {
    if (strlen(name) > NAME_MAX_BYTES || flags < 0 || flags >= JOB_CALL_KINDS || argc < 0)
        return enif_make_badarg(env);
    /* The running step may still read its own arguments, so they are not overwritten. */
    ERL_NIF_TERM *copy = env_allocate(env, ((size_t)argc + 1) * sizeof *copy);
    for (int i = 0; i < argc; i++)
        copy[i] = argv[i];
    env->scheduled.function = function;
    env->scheduled.flags = flags;
    env->scheduled.argc = argc;
    env->scheduled.argv = copy;
    return TERM_SCHEDULED;
}

int enif_consume_timeslice(ErlNifEnv *env, int percent) {
    if (env->timeslice_percent < FULL_TIMESLICE)
        env->timeslice_percent += percent < 1 ? 1 : percent > FULL_TIMESLICE ? FULL_TIMESLICE : percent;
    return env->timeslice_percent >= FULL_TIMESLICE;
}
