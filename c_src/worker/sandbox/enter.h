/*
 * worker/sandbox/enter: the steps of the sandbox that a process has to take itself. The watchdog makes the
 * rules (watchdog/sandbox/sandbox.h). none.c is for systems other than Linux.
 */
#ifndef HM_WORKER_SANDBOX_ENTER_H
#define HM_WORKER_SANDBOX_ENTER_H

#include <stdbool.h>

/* Applies the rules that the watchdog sends to this Unix stream socket, and takes the socket. The process
 * must have one thread. Returns false if it must exit. */
bool sandbox_enter_from(int watchdog);

/* Only on Linux. Returns 0 or an errno. */
int sandbox_drop_capabilities(void);
/* Likewise, but it only turns the calling thread's capabilities off, or on again. */
int sandbox_use_capabilities(bool uses);

/* The second stage. A filter without a supervisor has to allow what a worker needs for its start, and these
 * take that back for all threads. They exit on failure. They do nothing under other filters, or none. */
void sandbox_forbid_programs(void);
void sandbox_forbid_sockets(void);

#endif
