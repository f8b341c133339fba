#include "nif/jobs.h"

#include <stdbool.h>

#include "nif/idle.h"
#include "nif/schedulers.h"
#include "worker/child_crash.h"

/* The stacks take at most one part in this many of a limited address space. */
enum { ADDRESS_SPACE_PARTS = 16 };

struct job_queue {
    struct job *first, *last;
    unsigned running, limit;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_work;
    struct job_queue queues[JOB_KINDS];
    size_t threads, idle_threads, max_threads;
    bool is_ending;
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_work = PTHREAD_COND_INITIALIZER, .queues[JOB_CALLBACK].limit = 1};

/* ---- the caller holds the lock ---- */

/* Returns a queue whose first job may start, or NULL. */
static struct job_queue *pool_ready_queue(void) {
    for (struct job_queue *queue = pool.queues; queue < pool.queues + JOB_KINDS; queue++)
        if (queue->first && queue->running < queue->limit)
            return queue;
    return NULL;
}

static void *pool_thread(void *unused);

static int pool_grow(void) {
    int error = scheduler_start(pool_thread, NULL);
    if (!error) {
        pool.threads++;
        pool.idle_threads++;
    }
    return error;
}

/* Wakes or starts one thread if a job may start. That thread does the same for the next job. */
static void pool_wake_and_unlock(void) {
    const struct job_queue *ready = pool_ready_queue();
    if (ready && !pool.idle_threads && pool.threads < pool.max_threads)
        pool_grow();
    pthread_mutex_unlock(&pool.lock);
    if (ready)
        pthread_cond_signal(&pool.has_work);
}

/* The lock is released while the job runs. */
static void pool_run_first(struct job_queue *queue) {
    struct job *job = queue->first;
    queue->first = job->next;
    queue->running++;
    pool.idle_threads--;
    pool_wake_and_unlock();
    scheduler_enter(SCHEDULER_NORMAL);
    job->run(job);
    scheduler_leave();
    idle_note_work();
    pthread_mutex_lock(&pool.lock);
    pool.idle_threads++;
    queue->running--;
}

/* ---- these take the lock ---- */

static void *pool_thread(void *unused) {
    child_crash_watch_thread();
    pthread_mutex_lock(&pool.lock);
    for (;;) {
        struct job_queue *queue = pool_ready_queue();
        if (queue)
            pool_run_first(queue);
        else if (pool.is_ending)
            break;
        else
            pthread_cond_wait(&pool.has_work, &pool.lock);
    }
    pool.threads--;
    pool.idle_threads--;
    pthread_mutex_unlock(&pool.lock);
    return unused;
}

int jobs_start(void) {
    pthread_mutex_lock(&pool.lock);
    pool.is_ending = false;
    pool.max_threads = schedulers_that_fit() / ADDRESS_SPACE_PARTS;
    int error = pool_grow();
    pthread_mutex_unlock(&pool.lock);
    return error;
}

void jobs_set_limit(unsigned limit) {
    pthread_mutex_lock(&pool.lock);
    for (int kind = 0; kind < JOB_KINDS; kind++)
        pool.queues[kind].limit = limit ? limit : 1;
    pool_wake_and_unlock();
}

void jobs_add(struct job *job) {
    struct job_queue *queue = &pool.queues[job->kind];
    job->next = NULL;
    pthread_mutex_lock(&pool.lock);
    if (queue->first)
        queue->last->next = job;
    else
        queue->first = job;
    queue->last = job;
    pool_wake_and_unlock();
}

void jobs_end_threads(void) {
    pthread_mutex_lock(&pool.lock);
    pool.is_ending = true;
    pthread_mutex_unlock(&pool.lock);
    pthread_cond_broadcast(&pool.has_work);
}
