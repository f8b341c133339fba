#include "nif/jobs.h"

#include <string.h>

#include "worker/child_crash.h"
#include "nif/abi.h"
#include "nif/fatal.h"

/* A scheduler has a stack of 1 MiB, and a glibc thread usually 8 MiB. Untouched pages cost nothing. */
enum { STACK_BYTES = 8 << 20 };

struct job_queue {
    struct job *first, *last;
    unsigned queued, running, limit;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_work, drained;
    struct job_queue queues[JOB_KINDS];
    unsigned spare; /* threads that neither read nor run a job */
    bool has_reader, is_draining;
    struct job *(*read_job)(void);
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_work = PTHREAD_COND_INITIALIZER, .drained = PTHREAD_COND_INITIALIZER, .queues[JOB_NORMAL].limit = 1};

static _Thread_local int thread_type = ERL_NIF_THR_UNDEFINED;

int enif_thread_type(void) {
    return thread_type;
}

int jobs_create_thread(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument) {
    pthread_attr_t attributes;
    int error = pthread_attr_init(&attributes);
    if (error)
        return error;
    error = pthread_attr_setstacksize(&attributes, (stack_bytes / STACK_BYTES + 1) * STACK_BYTES);
    if (!error)
        error = pthread_create(thread, &attributes, run, argument);
    pthread_attr_destroy(&attributes);
    return error;
}

/* ---- the caller holds the lock ---- */

static void queue_add(struct job *job) {
    struct job_queue *queue = &pool.queues[job->kind];
    job->next = NULL;
    if (queue->first)
        queue->last->next = job;
    else
        queue->first = job;
    queue->last = job;
    queue->queued++;
}

static unsigned queue_startable(const struct job_queue *queue) {
    unsigned unused = queue->limit > queue->running && !pool.is_draining ? queue->limit - queue->running : 0;
    return queue->queued < unused ? queue->queued : unused;
}

static struct job *pool_take(void) {
    for (struct job_queue *queue = pool.queues; queue < pool.queues + JOB_KINDS; queue++) {
        if (queue_startable(queue)) {
            struct job *job = queue->first;
            queue->first = job->next;
            queue->queued--;
            queue->running++;
            return job;
        }
    }
    return NULL;
}

static void *pool_thread(void *unused);

/* Wakes or starts a thread for each job that may start, and one thread to read frames. Releases the lock. */
static void pool_wake_and_unlock(void) {
    unsigned wanted = !pool.has_reader;
    for (int kind = 0; kind < JOB_KINDS; kind++)
        wanted += queue_startable(&pool.queues[kind]);
    unsigned missing = wanted > pool.spare ? wanted - pool.spare : 0;
    pool.spare += missing;
    pthread_mutex_unlock(&pool.lock);
    for (unsigned i = missing; i < wanted; i++)
        pthread_cond_signal(&pool.has_work);
    for (unsigned i = 0; i < missing; i++) {
        pthread_t thread;
        int error = jobs_create_thread(&thread, 0, pool_thread, NULL);
        if (error)
            nif_fatal("cannot start a thread: %s", strerror(error));
    }
}

/* Runs one step of a job that is counted as running. The lock is released during the step. Returns whether the job has another step. */
static bool pool_step(struct job *job) {
    enum job_kind kind = job->kind;
    pool_wake_and_unlock();
    thread_type = ERL_NIF_THR_NORMAL_SCHEDULER + (kind == JOB_DESTRUCTOR ? 0 : (int)kind);
    bool goes_on = job->run(job);
    pthread_mutex_lock(&pool.lock);
    pool.queues[kind].running--;
    if (pool.is_draining)
        pthread_cond_broadcast(&pool.drained);
    return goes_on;
}

static void pool_run(struct job *job) {
    pool.spare--;
    if (pool_step(job))
        queue_add(job);
    pool.spare++;
}

static void pool_read(void) {
    pool.spare--;
    pool.has_reader = true;
    pthread_mutex_unlock(&pool.lock);
    struct job *job = pool.read_job();
    pthread_mutex_lock(&pool.lock);
    pool.has_reader = false;
    pool.spare++;
    queue_add(job);
}

static void *pool_thread(void *unused) {
    child_crash_watch_thread();
    pthread_mutex_lock(&pool.lock);
    for (;;) {
        struct job *job = pool_take();
        if (job)
            pool_run(job);
        else if (!pool.has_reader)
            pool_read();
        else
            pthread_cond_wait(&pool.has_work, &pool.lock);
    }
    return unused;
}

/* ---- the interface ---- */

void jobs_start(struct job *(*read_job)(void)) {
    pthread_mutex_lock(&pool.lock);
    pool.read_job = read_job;
    pool_wake_and_unlock();
}

void jobs_set_limit(enum job_kind kind, unsigned limit) {
    pthread_mutex_lock(&pool.lock);
    pool.queues[kind].limit = limit ? limit : 1;
    pool_wake_and_unlock();
}

void jobs_add(struct job *job) {
    pthread_mutex_lock(&pool.lock);
    queue_add(job);
    pool_wake_and_unlock();
}

void jobs_run(struct job *job) {
    pthread_mutex_lock(&pool.lock);
    for (;;) {
        struct job_queue *queue = &pool.queues[job->kind];
        if (queue->queued || queue->running >= queue->limit || pool.is_draining) {
            queue_add(job);
            break;
        }
        queue->running++;
        if (!pool_step(job))
            break;
    }
    pool_wake_and_unlock();
}

void jobs_drain(void) {
    pthread_mutex_lock(&pool.lock);
    pool.is_draining = true;
    for (int kind = 0; kind < JOB_KINDS; kind++)
        while (pool.queues[kind].running)
            pthread_cond_wait(&pool.drained, &pool.lock);
    pthread_mutex_unlock(&pool.lock);
}
