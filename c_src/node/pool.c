/*
 * A few threads, one queue in, one queue out and a descriptor that wakes the loop. Finished work enters its process through the mailbox like
 * everything else.
 */
#include "node/pool.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/platform.h"
#include "etf/pattern.h"
#include "node/monitors.h"
#include "node/worker.h"

enum { MIN_THREADS = 4 };

struct pool_job {
    STAILQ_ENTRY(pool_job) link;
    atomic_bool unwanted; /* set by the loop's thread, read by the one that works */
    /* The loop's thread alone: */
    hm_process *owner; /* NULL: it ended */
    LIST_ENTRY(pool_job) of_owner;
    struct monitor_gone gone; /* of the caller's monitor on the owner */
    bool watched;             /* gone is told */
    hm_ref monitor;           /* of the owner on the caller; words 0: none */
    /* Written once: */
    void (*work)(void *arg);
    enum hm_verdict (*done)(hm_process *self, void *arg);
    void *arg;
    uint64_t number;     /* how many jobs the pool had taken before */
    uint64_t call_id;    /* of its owner */
    char *wrong_pattern; /* which work used; of malloc, or NULL */
};

STAILQ_HEAD(job_list, pool_job);

struct pool {
    struct hm_node *node;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct job_list waiting, finished; /* under lock */
    bool stopping;                     /* under lock */
    unsigned threads, max_threads;
    uint64_t taken, done; /* the loop's thread alone */
    struct platform_wake wake_loop;
    pthread_t thread[];
};

/* What this thread works on. Each thread has its own. */
static _Thread_local struct pool_job *current;

bool hm_work_is_wanted(void) {
    return !worker_is_cancelled() && (!current || !atomic_load_explicit(&current->unwanted, memory_order_relaxed));
}

/* After an overflow a program's handler for SIGSEGV needs another stack: this one lies where the thread's begins. */
static void *serve(void *arg) {
    char other[64 * 1024];
    stack_t before;
    if (sigaltstack(NULL, &before) == 0 && before.ss_flags & SS_DISABLE)
        sigaltstack(&(stack_t){.ss_sp = other, .ss_size = sizeof other}, NULL);
    struct pool *pool = arg;
    pthread_mutex_lock(&pool->lock);
    for (;;) {
        struct pool_job *job;
        while (!(job = STAILQ_FIRST(&pool->waiting)) && !pool->stopping)
            pthread_cond_wait(&pool->wake, &pool->lock);
        if (!job)
            break;
        STAILQ_REMOVE_HEAD(&pool->waiting, link);
        pthread_mutex_unlock(&pool->lock);
        current = job;
        worker_set_call(pool->node, job->call_id);
        pattern_trouble.is_asked = true;
        job->work(job->arg);
        job->wrong_pattern = pattern_trouble.any ? strdup(pattern_trouble.text) : NULL;
        pattern_trouble.any = false;
        current = NULL;
        pthread_mutex_lock(&pool->lock);
        STAILQ_INSERT_TAIL(&pool->finished, job, link);
        platform_wake(&pool->wake_loop);
    }
    pthread_mutex_unlock(&pool->lock);
    return NULL;
}

struct done_call { /* what the message carries */
    enum hm_verdict (*done)(hm_process *self, void *arg);
    void *arg;
    char *wrong_pattern;
};

/* What its work did wrong, the process did. */
static enum hm_verdict run_done(hm_process *self, struct message *message) {
    struct done_call *call = message->arg;
    enum hm_verdict verdict = call->done(self, call->arg);
    if (call->wrong_pattern && self && !pattern_trouble.any) {
        snprintf(pattern_trouble.text, sizeof pattern_trouble.text, "%s", call->wrong_pattern);
        pattern_trouble.any = true;
    }
    free(call->wrong_pattern);
    free(call);
    return verdict;
}

/* ---- who wants it ---- */

static void set_unwanted(struct pool_job *job) {
    atomic_store_explicit(&job->unwanted, true, memory_order_relaxed);
}

static void on_gone(struct monitor_gone *gone) {
    struct pool_job *job = (struct pool_job *)((char *)gone - offsetof(struct pool_job, gone));
    job->watched = false;
    set_unwanted(job);
}

static void on_down(void *arg, hm_term reason) {
    (void)reason;
    set_unwanted(arg);
}

/* gen:call/4 watches the server, and stops that when it gives up, or ends. Who does not is watched by us: its end is all that can be known. */
static int watch_caller(struct pool_job *job, const struct pool_caller *caller) {
    job->gone.run = on_gone;
    job->watched = caller->monitor.words && monitors_tell_gone(job->owner->node, &caller->monitor, &job->gone);
    if (job->watched)
        return HM_OK;
    return monitors_add(job->owner, hm_to_pid(caller->pid), &(struct monitor_down){on_down, job}, &job->monitor);
}

static void leave_owner(struct pool_job *job) {
    if (job->watched)
        monitors_forget_gone(&job->gone);
    job->watched = false;
    if (!job->owner)
        return;
    if (job->monitor.words)
        monitors_remove(job->owner, &job->monitor);
    LIST_REMOVE(job, of_owner);
    job->owner = NULL;
}

void pool_give_up(hm_process *process) {
    struct pool_job *job;
    process->given_up = true;
    LIST_FOREACH(job, &process->jobs, of_owner)
        set_unwanted(job);
}

void pool_on_end(hm_process *process) {
    struct pool_job *job;
    while ((job = LIST_FIRST(&process->jobs))) {
        set_unwanted(job);
        leave_owner(job);
    }
}

bool hm_work_cancel(hm_process *self, const void *arg) {
    struct pool_job *job;
    bool found = false;
    LIST_FOREACH(job, &self->jobs, of_owner) {
        if (job->arg == arg) {
            set_unwanted(job);
            found = true;
        }
    }
    return found;
}

bool pool_has_job_before(const hm_process *process, uint64_t taken) {
    struct pool_job *job;
    LIST_FOREACH(job, &process->jobs, of_owner)
        if (job->number < taken && !atomic_load_explicit(&job->unwanted, memory_order_relaxed))
            return true;
    return false;
}

/* ---- the end ---- */

static void hand_over(struct pool_job *job) {
    hm_process *process = job->owner;
    leave_owner(job);
    struct done_call *call = process ? malloc(sizeof *call) : NULL;
    struct message *message = call ? message_new(MESSAGE_CALL, (hm_term){0}, NULL) : NULL;
    if (message) {
        *call = (struct done_call){job->done, job->arg, job->wrong_pattern};
        message->run = run_done;
        message->arg = call;
        process_deliver(process, message);
    } else {
        free(call);
        free(job->wrong_pattern);
        job->done(NULL, job->arg);
    }
    free(job);
}

static void on_finished(int fd, short what, void *arg) {
    (void)fd;
    (void)what;
    struct pool *pool = arg;
    platform_wake_taken(&pool->wake_loop);
    struct job_list finished = STAILQ_HEAD_INITIALIZER(finished);
    pthread_mutex_lock(&pool->lock);
    STAILQ_CONCAT(&finished, &pool->finished);
    pthread_mutex_unlock(&pool->lock);
    struct pool_job *job;
    while ((job = STAILQ_FIRST(&finished))) {
        STAILQ_REMOVE_HEAD(&finished, link);
        pool->done++;
        hand_over(job);
    }
}

/* An application uses its processors by starting several workers, and each thread counts against a worker's limits. */
static unsigned pool_max_threads(const struct hm_node *node) {
    long processors = node->dist.is_worker ? 0 : sysconf(_SC_NPROCESSORS_ONLN);
    return processors > MIN_THREADS ? (unsigned)processors : MIN_THREADS;
}

static struct pool *pool_new(struct hm_node *node) {
    unsigned max_threads = pool_max_threads(node);
    struct pool *pool = calloc(1, sizeof *pool + max_threads * sizeof(pthread_t));
    if (!pool)
        return NULL;
    pool->max_threads = max_threads;
    pool->node = node;
    STAILQ_INIT(&pool->waiting);
    STAILQ_INIT(&pool->finished);
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->wake, NULL);
    if (!platform_wake_open(&pool->wake_loop, node->base, on_finished, pool)) {
        pool_free(pool);
        return NULL;
    }
    return pool;
}

/* One more thread when work waits and there may be more; signals stay with the loop's thread, but for those that a thread brings upon itself.
 * A worker's threads block none, because the programs that their work starts would inherit that. */
static void add_thread(struct pool *pool) {
    static const int own[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS};
    sigset_t all, old;
    bool has_idle_thread = pool->taken - pool->done < pool->threads;
    if (has_idle_thread || pool->threads == pool->max_threads)
        return;
    sigfillset(&all);
    for (size_t i = 0; i < sizeof own / sizeof *own; i++)
        sigdelset(&all, own[i]);
    if (pool->node->dist.is_worker)
        sigemptyset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &old);
    if (pthread_create(&pool->thread[pool->threads], NULL, serve, pool) == 0)
        pool->threads++;
    pthread_sigmask(SIG_SETMASK, &old, NULL);
}

int pool_work(hm_process *self, const struct pool_caller *caller, void (*work)(void *arg), enum hm_verdict (*done)(hm_process *self, void *arg),
              void *arg) {
    struct hm_node *node = self->node;
    if (!node->pool && !(node->pool = pool_new(node)))
        return HM_ENOMEM;
    struct pool *pool = node->pool;
    struct pool_job *job = malloc(sizeof *job);
    if (!job)
        return HM_ENOMEM;
    *job = (struct pool_job){.owner = self, .work = work, .done = done, .arg = arg, .number = pool->taken, .call_id = self->call_id};
    atomic_init(&job->unwanted, self->given_up);
    LIST_INSERT_HEAD(&self->jobs, job, of_owner);
    add_thread(pool);
    int error = pool->threads == 0 ? HM_ESYSTEM : caller ? watch_caller(job, caller) : HM_OK;
    if (error != HM_OK) {
        leave_owner(job);
        free(job);
        return error;
    }
    pthread_mutex_lock(&pool->lock);
    pool->taken++;
    STAILQ_INSERT_TAIL(&pool->waiting, job, link);
    pthread_cond_signal(&pool->wake);
    pthread_mutex_unlock(&pool->lock);
    return HM_OK;
}

int hm_work(hm_process *self, void (*work)(void *arg), enum hm_verdict (*done)(hm_process *self, void *arg), void *arg) {
    return pool_work(self, NULL, work, done, arg);
}

static void drop_jobs(struct job_list *jobs) {
    struct pool_job *job;
    while ((job = STAILQ_FIRST(jobs))) {
        STAILQ_REMOVE_HEAD(jobs, link);
        leave_owner(job);
        job->done(NULL, job->arg);
        free(job->wrong_pattern);
        free(job);
    }
}

struct pool_stats pool_stats(const struct pool *pool) {
    return pool ? (struct pool_stats){pool->threads, pool->taken, pool->done} : (struct pool_stats){0};
}

void pool_free(struct pool *pool) {
    if (!pool)
        return;
    pthread_mutex_lock(&pool->lock);
    pool->stopping = true;
    struct job_list never = STAILQ_HEAD_INITIALIZER(never);
    STAILQ_CONCAT(&never, &pool->waiting);
    pthread_cond_broadcast(&pool->wake);
    pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < pool->threads; i++)
        pthread_join(pool->thread[i], NULL);
    drop_jobs(&never);
    drop_jobs(&pool->finished);
    platform_wake_close(&pool->wake_loop);
    pthread_mutex_destroy(&pool->lock);
    pthread_cond_destroy(&pool->wake);
    free(pool);
}
