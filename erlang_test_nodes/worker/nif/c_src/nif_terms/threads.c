/* Threads, locks and thread-specific data. */
#include "report.h"

struct shared {
    struct report *report;
    ErlNifMutex *mutex, *held;
    ErlNifCond *cond;
    ErlNifRWLock *read, *written;
    ErlNifTSDKey key;
    ErlNifTid creator;
    int turn, exits;
};

/* The thread has a report and an env of its own. */
static void *thread_run(void *argument) {
    struct shared *shared = argument;
    struct report *report = shared->report;
    NUMBER(enif_thread_type());
    TEXT(enif_thread_name(enif_thread_self()));
    TRUTH(enif_equal_tids(enif_thread_self(), shared->creator));
    NUMBER(enif_monotonic_time(ERL_NIF_SEC));
    NUMBER(enif_time_offset(ERL_NIF_SEC));
    TRUTH(enif_tsd_get(shared->key));
    enif_tsd_set(shared->key, report);
    TRUTH(enif_tsd_get(shared->key) == report);
    enif_tsd_set(shared->key, NULL);
    NUMBER(enif_mutex_trylock(shared->held));
    NUMBER(enif_rwlock_tryrwlock(shared->read));
    if (NUMBER(enif_rwlock_tryrlock(shared->read)) == 0)
        enif_rwlock_runlock(shared->read);
    NUMBER(enif_rwlock_tryrlock(shared->written));
    NUMBER(enif_rwlock_tryrwlock(shared->written));
    enif_mutex_lock(shared->mutex);
    shared->turn = 1;
    enif_cond_signal(shared->cond);
    while (shared->turn != 2)
        enif_cond_wait(shared->cond, shared->mutex);
    enif_mutex_unlock(shared->mutex);
    if (shared->exits)
        enif_thread_exit(&shared->exits);
    return shared;
}

static void report_thread(struct report *report, struct shared *shared, char *name, ErlNifThreadOpts *options) {
    ErlNifTid tid;
    void *result = NULL;
    if (NUMBER(enif_thread_create(name, &tid, thread_run, shared, options)) != 0)
        return;
    enif_mutex_lock(shared->mutex);
    while (shared->turn != 1)
        enif_cond_wait(shared->cond, shared->mutex);
    shared->turn = 2;
    enif_cond_broadcast(shared->cond);
    enif_mutex_unlock(shared->mutex);
    TEXT(enif_thread_name(tid));
    NUMBER(enif_thread_join(tid, &result));
    TRUTH(result == shared);
    TRUTH(result == &shared->exits);
    TERM(enif_make_copy(report->env, shared->report->facts));
}

/* A is the name of every object created here. B is the suggested stack size. If B is not a number, the thread gets no options. */
void report_threads(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    char name[64];
    if (enif_get_string(env, a, name, sizeof name, ERL_NIF_LATIN1) <= 0)
        return;
    struct report of_thread = {enif_alloc_env(), enif_make_list(env, 0), report->release};
    struct shared shared = {.report = &of_thread, .mutex = enif_mutex_create(name), .held = enif_mutex_create(name), .cond = enif_cond_create(name),
                            .read = enif_rwlock_create(name), .written = enif_rwlock_create(name), .creator = enif_thread_self()};
    ErlNifThreadOpts *options = enif_thread_opts_create(name);
    NUMBER(options->suggested_stack_size);
    shared.exits = enif_get_int(env, b, &options->suggested_stack_size);
    TEXT(enif_mutex_name(shared.mutex));
    TEXT(enif_cond_name(shared.cond));
    TEXT(enif_rwlock_name(shared.read));
    TRUTH(enif_equal_tids(enif_thread_self(), shared.creator));
    NUMBER(enif_tsd_key_create(name, &shared.key));
    enif_tsd_set(shared.key, &shared);
    NUMBER(enif_mutex_trylock(shared.held));
    enif_rwlock_rlock(shared.read);
    enif_rwlock_rwlock(shared.written);
    report_thread(report, &shared, name, shared.exits ? options : NULL);
    enif_rwlock_rwunlock(shared.written);
    enif_rwlock_runlock(shared.read);
    enif_mutex_unlock(shared.held);
    if (NUMBER(enif_rwlock_tryrwlock(shared.read)) == 0)
        enif_rwlock_rwunlock(shared.read);
    TRUTH(enif_tsd_get(shared.key) == &shared);
    enif_tsd_set(shared.key, NULL);
    enif_tsd_key_destroy(shared.key);
    enif_thread_opts_destroy(options);
    enif_rwlock_destroy(shared.written);
    enif_rwlock_destroy(shared.read);
    enif_cond_destroy(shared.cond);
    enif_mutex_destroy(shared.held);
    enif_mutex_destroy(shared.mutex);
    enif_free_env(of_thread.env);
}
