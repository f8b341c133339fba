/*
 * nif/threads: the memory, threads, locks and thread-specific data of erl_nif.h, built on the C library.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "worker/child_crash.h"
#include "nif/abi.h"
#include "nif/fatal.h"
#include "nif/schedulers.h"
#include "nif/terms/terms.h"

/* ---- memory ---- */

void *enif_alloc(size_t size) {
    return malloc(size ? size : 1);
}

void *enif_realloc(void *memory, size_t size) {
    return realloc(memory, size ? size : 1);
}

void enif_free(void *memory) {
    free(memory);
}

/* Allocates a struct that ends with a copy of its name. Returns NULL if allocation fails. */
static void *named_new(size_t size, size_t name_offset, const char *name) {
    const char *text = name ? name : "unknown";
    char *memory = calloc(1, size + strlen(text) + 1);
    if (memory)
        strcpy(memory + name_offset, text);
    return memory;
}

#define NAMED_NEW(type, given) named_new(sizeof(type), offsetof(type, name), given)

static void *free_if(int error, void *memory) {
    if (!error)
        return memory;
    free(memory);
    return NULL;
}

/* ---- locks ---- */

struct ErlDrvMutex_ {
    pthread_mutex_t mutex;
    char name[];
};

struct ErlDrvCond_ {
    pthread_cond_t cond;
    char name[];
};

struct ErlDrvRWLock_ {
    pthread_rwlock_t rwlock;
    char name[];
};

ErlNifMutex *enif_mutex_create(char *name) {
    ErlNifMutex *mutex = NAMED_NEW(ErlNifMutex, name);
    return mutex ? free_if(pthread_mutex_init(&mutex->mutex, NULL), mutex) : NULL;
}

void enif_mutex_destroy(ErlNifMutex *mutex) {
    pthread_mutex_destroy(&mutex->mutex);
    free(mutex);
}

char *enif_mutex_name(ErlNifMutex *mutex) {
    return mutex->name;
}

void enif_mutex_lock(ErlNifMutex *mutex) {
    pthread_mutex_lock(&mutex->mutex);
}

int enif_mutex_trylock(ErlNifMutex *mutex) {
    return pthread_mutex_trylock(&mutex->mutex);
}

void enif_mutex_unlock(ErlNifMutex *mutex) {
    pthread_mutex_unlock(&mutex->mutex);
}

ErlNifCond *enif_cond_create(char *name) {
    ErlNifCond *cond = NAMED_NEW(ErlNifCond, name);
    return cond ? free_if(pthread_cond_init(&cond->cond, NULL), cond) : NULL;
}

void enif_cond_destroy(ErlNifCond *cond) {
    pthread_cond_destroy(&cond->cond);
    free(cond);
}

char *enif_cond_name(ErlNifCond *cond) {
    return cond->name;
}

void enif_cond_signal(ErlNifCond *cond) {
    pthread_cond_signal(&cond->cond);
}

void enif_cond_broadcast(ErlNifCond *cond) {
    pthread_cond_broadcast(&cond->cond);
}

void enif_cond_wait(ErlNifCond *cond, ErlNifMutex *mutex) {
    pthread_cond_wait(&cond->cond, &mutex->mutex);
}

ErlNifRWLock *enif_rwlock_create(char *name) {
    ErlNifRWLock *rwlock = NAMED_NEW(ErlNifRWLock, name);
    return rwlock ? free_if(pthread_rwlock_init(&rwlock->rwlock, NULL), rwlock) : NULL;
}

void enif_rwlock_destroy(ErlNifRWLock *rwlock) {
    pthread_rwlock_destroy(&rwlock->rwlock);
    free(rwlock);
}

char *enif_rwlock_name(ErlNifRWLock *rwlock) {
    return rwlock->name;
}

void enif_rwlock_rlock(ErlNifRWLock *rwlock) {
    pthread_rwlock_rdlock(&rwlock->rwlock);
}

int enif_rwlock_tryrlock(ErlNifRWLock *rwlock) {
    return pthread_rwlock_tryrdlock(&rwlock->rwlock);
}

void enif_rwlock_runlock(ErlNifRWLock *rwlock) {
    pthread_rwlock_unlock(&rwlock->rwlock);
}

void enif_rwlock_rwlock(ErlNifRWLock *rwlock) {
    pthread_rwlock_wrlock(&rwlock->rwlock);
}

int enif_rwlock_tryrwlock(ErlNifRWLock *rwlock) {
    return pthread_rwlock_trywrlock(&rwlock->rwlock);
}

void enif_rwlock_rwunlock(ErlNifRWLock *rwlock) {
    pthread_rwlock_unlock(&rwlock->rwlock);
}

/* ---- thread-specific data ---- */

/* The VM allows any number of keys, but glibc allows 1024 and musl 128. So each thread has an array under one system key, and our keys are indexes into it. */
struct tsd_values {
    size_t count;
    void *of_key[];
};

static struct {
    pthread_mutex_t lock;
    pthread_key_t values;
    bool *is_used;
    size_t count;
} tsd = {.lock = PTHREAD_MUTEX_INITIALIZER};

int enif_tsd_key_create(char *name, ErlNifTSDKey *key) {
    (void)name;
    pthread_mutex_lock(&tsd.lock);
    int error = tsd.count ? 0 : pthread_key_create(&tsd.values, free);
    if (!error) {
        size_t index = 0;
        while (index < tsd.count && tsd.is_used[index])
            index++;
        if (index == tsd.count)
            tsd.is_used = nif_reallocate(tsd.is_used, ++tsd.count * sizeof *tsd.is_used);
        tsd.is_used[index] = true;
        *key = (ErlNifTSDKey)index;
    }
    pthread_mutex_unlock(&tsd.lock);
    return error;
}

/* erl_driver(3) requires that all threads have cleared their values for this key. */
void enif_tsd_key_destroy(ErlNifTSDKey key) {
    pthread_mutex_lock(&tsd.lock);
    tsd.is_used[key] = false;
    pthread_mutex_unlock(&tsd.lock);
}

void enif_tsd_set(ErlNifTSDKey key, void *data) {
    struct tsd_values *values = pthread_getspecific(tsd.values);
    size_t had = values ? values->count : 0;
    if (!values || (size_t)key >= had) {
        size_t count = 2 * (size_t)key + 1;
        values = nif_reallocate(values, sizeof *values + count * sizeof(void *));
        for (values->count = had; values->count < count; values->count++)
            values->of_key[values->count] = NULL;
        int error = pthread_setspecific(tsd.values, values);
        if (error)
            nif_fatal("enif_tsd_set: %s", strerror(error));
    }
    values->of_key[key] = data;
}

void *enif_tsd_get(ErlNifTSDKey key) {
    const struct tsd_values *values = pthread_getspecific(tsd.values);
    return values && (size_t)key < values->count ? values->of_key[key] : NULL;
}

/* ---- threads ---- */

struct ErlDrvTid_ {
    pthread_t thread;
    void *(*run)(void *); /* NULL unless enif_thread_create made the thread */
    void *argument;
    char *name;
};

static _Thread_local ErlNifTid own_tid;
static _Thread_local struct ErlDrvTid_ foreign_tid;

ErlNifThreadOpts *enif_thread_opts_create(char *name) {
    ErlNifThreadOpts *options = malloc(sizeof *options);
    (void)name;
    if (options)
        options->suggested_stack_size = -1;
    return options;
}

void enif_thread_opts_destroy(ErlNifThreadOpts *options) {
    free(options);
}

static void *thread_run(void *tid) {
    own_tid = tid;
    child_crash_watch_thread();
    return own_tid->run(own_tid->argument);
}

int enif_thread_create(char *name, ErlNifTid *made, void *(*run)(void *), void *argument, ErlNifThreadOpts *options) {
    size_t kilowords = options && options->suggested_stack_size > 0 ? (size_t)options->suggested_stack_size : 0;
    ErlNifTid tid = named_new(sizeof *tid, sizeof *tid, name);
    if (!tid)
        return ENOMEM;
    *tid = (struct ErlDrvTid_){.run = run, .argument = argument, .name = (char *)(tid + 1)};
    int error = scheduler_start_for_library(&tid->thread, kilowords * 1024 * sizeof(void *), thread_run, tid);
    *made = free_if(error, tid);
    return error;
}

int enif_thread_join(ErlNifTid tid, void **result) {
    int error = tid && tid->run ? pthread_join(tid->thread, result) : EINVAL;
    if (!error)
        free(tid);
    return error;
}

void enif_thread_exit(void *result) {
    if (!own_tid)
        nif_fatal("enif_thread_exit was called in a thread that enif_thread_create did not start");
    pthread_exit(result);
}

ErlNifTid enif_thread_self(void) {
    return own_tid ? own_tid : &foreign_tid;
}

int enif_equal_tids(ErlNifTid a, ErlNifTid b) {
    return a == b;
}

char *enif_thread_name(ErlNifTid tid) {
    return tid->name ? tid->name : (char *)"unknown";
}
