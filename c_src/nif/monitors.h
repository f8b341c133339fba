/*
 * nif/monitors: the processes that resources monitor. A monitor does not keep its resource alive. Any thread.
 */
#ifndef HM_NIF_MONITORS_H
#define HM_NIF_MONITORS_H

#include "nif/resources.h"

/* Creates the job that calls `down` for a monitor whose process has exited. The job frees itself. */
struct job *monitors_new_down_job(uint64_t id);
/* Call it before the destructor. The resource gets no new monitors afterwards. */
void monitors_remove_all(struct resource *resource);
bool monitors_exist(void);

#endif
