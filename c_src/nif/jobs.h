/*
 * nif/jobs: runs the library's code that belongs to no call: `load`, destructors and `down` callbacks.
 *
 * Each kind of job has a concurrency limit. Jobs beyond the limit are queued in order. Threads start on demand.
 * If the system refuses a thread, the job waits for an existing one. Any thread.
 */
#ifndef HM_NIF_JOBS_H
#define HM_NIF_JOBS_H

/* Destructors are counted apart, so blocked ones can't keep a callback from running. */
enum job_kind { JOB_CALLBACK, JOB_DESTRUCTOR, JOB_KINDS };

struct job {
    void (*run)(struct job *job); /* may free the job */
    enum job_kind kind;
    struct job *next;
};

/* Starts the first thread. Until then, jobs are only queued. Returns 0 or an errno. */
int jobs_start(void);
/* Sets the limit of each kind. Before this, one callback runs at a time, and no destructor. */
void jobs_set_limit(unsigned limit);
/* Borrows the job until it runs. */
void jobs_add(struct job *job);
/* Each thread exits when it finds no job. jobs_start undoes this. */
void jobs_end_threads(void);

#endif
