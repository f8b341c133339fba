/*
 * nif/freeze: makes this worker a template (worker/template.h). The library keeps its state. The worker's own
 * threads, sockets and offsets are as before its start.
 */
#ifndef HM_NIF_FREEZE_H
#define HM_NIF_FREEZE_H

#include "worker/template.h"

/* Makes the main thread stop accepting call sockets. The thread that reads the orders calls this, and exits. */
void freeze_request(pid_t vm);
/* Any thread. */
bool freeze_is_requested(void);
/* The main thread calls this after the request. Returns only in a fork. */
struct fork_identity *freeze_and_fork(void);

#endif
