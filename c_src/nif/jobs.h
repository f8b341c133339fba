/*
 * nif/jobs: the threads that run the library's code, in place of the VM's schedulers.
 *
 * One thread at a time reads from the VM. When it has read a job, it runs that job itself and another thread reads on. So a call changes no threads, and
 * answers are read while every call waits. Each kind of job has a limit, and jobs beyond it wait in order. Threads start on demand and never exit.
 */
#ifndef HM_NIF_JOBS_H
#define HM_NIF_JOBS_H

#include <pthread.h>
#include <stdbool.h>

/* The values are the flags of an ErlNifFunc. */
enum job_kind { JOB_NORMAL, JOB_DIRTY_CPU, JOB_DIRTY_IO, JOB_KINDS };

struct job {
    /* true: the job is queued again, with the kind that it has by then. false: it is done, and may have freed itself. */
    bool (*run)(struct job *job);
    enum job_kind kind;
    struct job *next;
};

/* `read_job` blocks until the VM has sent a job, and must never wait for another job. At first one normal job runs at a time, and no dirty one. */
void jobs_start(struct job *(*read_job)(void));
void jobs_set_limit(enum job_kind kind, unsigned limit);
/* Borrows the job until it is done. Any thread. */
void jobs_add(struct job *job);
/* The same, but this thread runs the job as long as it need not wait for its turn. */
void jobs_run(struct job *job);
/* Starts no more jobs, and waits for those that run. */
void jobs_drain(void);

/* pthread_create with a stack of at least `stack_bytes`, and never less than a scheduler has. */
int jobs_create_thread(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument);

#endif
