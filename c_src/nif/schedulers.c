#include "nif/schedulers.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "nif/abi.h"

/* The stack of a glibc thread, and that of a scheduler in the VM. */
enum { USUAL_STACK_BYTES = 8 << 20, SCHEDULER_STACK_BYTES = 1 << 20 };

struct own_thread {
    struct own_thread *next;
    pthread_t id;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t drained;
    struct own_thread *threads;
    atomic_uint running;
    atomic_bool is_draining;
} schedulers = {.lock = PTHREAD_MUTEX_INITIALIZER, .drained = PTHREAD_COND_INITIALIZER};

static _Thread_local int thread_type = ERL_NIF_THR_UNDEFINED;

static int thread_start(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument) {
    pthread_attr_t attributes;
    int error = pthread_attr_init(&attributes);
    if (error)
        return error;
    error = pthread_attr_setstacksize(&attributes, stack_bytes);
    if (!error)
        error = pthread_create(thread, &attributes, run, argument);
    pthread_attr_destroy(&attributes);
    return error;
}

size_t schedulers_that_fit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return SIZE_MAX;
    return (size_t)(limit.rlim_cur / SCHEDULER_STACK_BYTES);
}

/* Untouched pages cost nothing unless the address space is limited. */
int scheduler_start(void *(*run)(void *), void *argument) {
    struct own_thread *thread = malloc(sizeof *thread);
    size_t stack_bytes = schedulers_that_fit() == SIZE_MAX ? USUAL_STACK_BYTES : SCHEDULER_STACK_BYTES;
    int error = thread ? thread_start(&thread->id, stack_bytes, run, argument) : ENOMEM;
    if (error) {
        free(thread);
        return error;
    }
    pthread_mutex_lock(&schedulers.lock);
    thread->next = schedulers.threads;
    schedulers.threads = thread;
    pthread_mutex_unlock(&schedulers.lock);
    return 0;
}

void schedulers_join(void) {
    pthread_mutex_lock(&schedulers.lock);
    while (schedulers.threads) {
        struct own_thread *thread = schedulers.threads;
        schedulers.threads = thread->next;
        pthread_mutex_unlock(&schedulers.lock);
        pthread_join(thread->id, NULL);
        free(thread);
        pthread_mutex_lock(&schedulers.lock);
    }
    pthread_mutex_unlock(&schedulers.lock);
}

int scheduler_start_for_library(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument) {
    return thread_start(thread, (stack_bytes / USUAL_STACK_BYTES + 1) * USUAL_STACK_BYTES, run, argument);
}

int enif_thread_type(void) {
    return thread_type;
}

void scheduler_enter(enum scheduler_kind kind) {
    thread_type = ERL_NIF_THR_NORMAL_SCHEDULER + (int)kind;
    schedulers.running++;
    if (!schedulers.is_draining)
        return;
    scheduler_leave();
    for (;;)
        pause();
}

void scheduler_leave(void) {
    if (--schedulers.running == 0 && schedulers.is_draining) {
        pthread_mutex_lock(&schedulers.lock);
        pthread_cond_signal(&schedulers.drained);
        pthread_mutex_unlock(&schedulers.lock);
    }
}

void schedulers_drain(void) {
    pthread_mutex_lock(&schedulers.lock);
    schedulers.is_draining = 1;
    while (schedulers.running)
        pthread_cond_wait(&schedulers.drained, &schedulers.lock);
    pthread_mutex_unlock(&schedulers.lock);
}
