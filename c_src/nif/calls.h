/*
 * nif/calls: runs a NIF call, from its frame to its result.
 *
 * Each function that enif_schedule_nif names is a further step of the same job, and waits for its turn. All steps share one env.
 */
#ifndef HM_NIF_CALLS_H
#define HM_NIF_CALLS_H

#include "nif/jobs.h"
#include "nif/link.h"

/* Creates the job for a call frame that has arrived over the connection or through shared memory. The job frees itself. */
struct job *calls_new_job(struct link_frame *frame, bool is_shared);

#endif
