/*
 * nif/jobs: the threads that run the library's code, in place of the VM's schedulers.
 *
 * One thread at a time reads from the VM. When it has read a job, it runs that job itself, and another thread takes over the reading. So a call needs no
 * thread switch, and answers are still read while all calls are waiting. Each kind of job has a concurrency limit. Jobs beyond the limit are queued in
 * order. Threads start on demand and never exit.
 */
#ifndef HM_NIF_JOBS_H
#define HM_NIF_JOBS_H

#include <pthread.h>
#include <stdbool.h>

/* The first values are the flags of an ErlNifFunc. Destructors have a limit of their own, so blocked ones can't keep a call from running. */
enum job_kind { JOB_NORMAL, JOB_DIRTY_CPU, JOB_DIRTY_IO, JOB_DESTRUCTOR, JOB_KINDS };
enum { JOB_CALL_KINDS = JOB_DESTRUCTOR };

struct job {
    /* Returns true to be queued again, under the job's current kind. Returns false when the job is done; it may have freed itself. */
    bool (*run)(struct job *job);
    enum job_kind kind;
    struct job *next;
};

/* `read_job` blocks until the VM has sent a job, and must never wait for another job. At first one normal job runs at a time, and none of another kind. */
void jobs_start(struct job *(*read_job)(void));
void jobs_set_limit(enum job_kind kind, unsigned limit);
/* Borrows the job until it is done. Any thread. */
void jobs_add(struct job *job);
/* Like jobs_add, but this thread runs the job itself for as long as the job need not be queued. */
void jobs_run(struct job *job);
/* Stops starting jobs, and waits for the running ones. */
void jobs_drain(void);

/* Like pthread_create. The stack has at least `stack_bytes`, and is never smaller than a scheduler's. */
int jobs_create_thread(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument);

#endif
