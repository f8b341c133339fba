/*
 * Long work for thread_pool_SUITE, only in C. The work stops when nobody waits for it, or on request.
 * callable:toil() runs it on the pool, and callable:rest() stops all of it. callable:toils() returns {Begun, EndedUnwanted, EndedByABreak}.
 */
#ifndef TOIL_H
#define TOIL_H

#include <hermod/function.h>

int toil_export(hm_node *node);
/* Starts the same work for the caller of a server. */
enum hm_verdict toil_for(hm_process *self, const hm_from *from);

#endif
