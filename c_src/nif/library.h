/*
 * nif/library: loads this worker's one NIF library, finds its functions, and keeps what the VM has reported about itself at the start.
 *
 * The library is never unloaded or upgraded. A module that is loaded again gets a new worker.
 */
#ifndef HM_NIF_LIBRARY_H
#define HM_NIF_LIBRARY_H

#include "nif/frames.h"
#include "nif/jobs.h"

/* Creates the job for a load frame. The reader thread calls this. The job frees itself, and no other job runs before it is done. */
struct job *library_new_load_job(struct in_frame *frame);

/* Returns NULL if the library has no such function or is not loaded. */
const ErlNifFunc *library_find(ERL_NIF_TERM name, unsigned arity);
ERL_NIF_TERM library_module(void);

/* Releases the VM's resources and waits for their destructors. Then runs the halt actions that the library has
 * requested with enif_set_option, flushes all files, and exits. */
_Noreturn void library_halt(void);

#endif
