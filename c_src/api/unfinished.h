/*
 * api/unfinished: logs and counts the work that a node's stop drops (node.unfinished, node.drain).
 */
#ifndef HM_API_UNFINISHED_H
#define HM_API_UNFINISHED_H

#include "node/process.h"

/* Reports the calls and jobs for which the stop has waited in vain. */
void unfinished_report_running(hm_process *process);
/* Reports the work that the process has now. */
void unfinished_report(hm_process *process);
/* Ends the process with the reason shutdown. Reports the work that its terminate has not finished either. */
void unfinished_end_process(hm_process *process);

#endif
