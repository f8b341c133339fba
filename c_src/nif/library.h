/*
 * nif/library: the one NIF library of this worker: its loading, its functions, and what it learns about the VM at the start.
 *
 * The library is never unloaded or upgraded. A module that is loaded again gets a new worker.
 */
#ifndef HM_NIF_LIBRARY_H
#define HM_NIF_LIBRARY_H

#include "nif/jobs.h"
#include "nif/link.h"

/* For the reader: the job of a load frame. It frees itself. No other job runs before it is done. */
struct job *library_new_load_job(struct link_frame *frame);

/* NULL: the library has no such function, or is not loaded. */
const ErlNifFunc *library_find(ERL_NIF_TERM name, unsigned arity);
ERL_NIF_TERM library_module(void);

/* Does what the library has asked for with enif_set_option, and exits. */
_Noreturn void library_halt(void);

#endif
