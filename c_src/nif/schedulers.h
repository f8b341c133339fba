/*
 * nif/schedulers: what the threads that replace the VM's schedulers have in common: their stacks, their type,
 * and the count of those that run the library's code. These threads exit only in a template. Any thread.
 */
#ifndef HM_NIF_SCHEDULERS_H
#define HM_NIF_SCHEDULERS_H

#include <pthread.h>

/* The values are the flags of an ErlNifFunc. */
enum scheduler_kind { SCHEDULER_NORMAL, SCHEDULER_DIRTY_CPU, SCHEDULER_DIRTY_IO, SCHEDULER_KINDS };

/* Starts one of the worker's own threads. Returns 0 or an errno. */
int scheduler_start(void *(*run)(void *), void *argument);
/* Waits until all of these threads have exited. */
void schedulers_join(void);
/* Returns how many of their stacks fit into the limit of the address space, which a sandbox may set. */
size_t schedulers_that_fit(void);
/* Like pthread_create, for the library. The stack has at least `stack_bytes`, and at least 8 MiB. */
int scheduler_start_for_library(pthread_t *thread, size_t stack_bytes, void *(*run)(void *), void *argument);

/* These enclose the library's code. After schedulers_drain, scheduler_enter never returns. */
void scheduler_enter(enum scheduler_kind kind);
void scheduler_leave(void);
/* Waits until all threads have left the library's code. */
void schedulers_drain(void);

#endif
