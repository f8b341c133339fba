/*
 * cli/watchdog/watchdog: `hermod --watchdog LINES SCOPE [OPTION VALUE]... PROGRAM ARGUMENT...`, the process between a VM and a worker. It runs no
 * native code of the application, so it still works when the worker is corrupt or stopped.
 *
 * It does what a port of the VM cannot do. A port has no flow control, reports exit(139) and SIGSEGV alike, waits for every process that has inherited its
 * pipes, and kills nothing. The other end is src/native/hermod_watchdog.erl.
 *
 * The worker is PROGRAM, in a process group of its own and with default signal handlers. When it exits, the watchdog kills that group. With the SCOPE `all`
 * instead of `group` it also kills descendants that have left the group, where the system can find them. At most LINES lines a second of the worker's
 * output reach the VM (lines.h). The options put the worker into a sandbox (sandbox.h).
 *
 * Orders come on standard input. `k` kills the worker. All other bytes go on to the worker's standard input (cli/daemon/child.h). At the end of the input,
 * and on SIGTERM, the worker gets `q` and is killed two seconds later.
 *
 * The worker's standard input is a socket, to which it writes the line WATCHDOG_READY, and after a crash WATCHDOG_CRASH and a backtrace.
 * report.h has what the VM is told.
 */
#ifndef HM_CLI_WATCHDOG_WATCHDOG_H
#define HM_CLI_WATCHDOG_WATCHDOG_H

#include "worker/child_life.h"

/* `arguments` are those after --watchdog. Returns the watchdog's own exit code, once the worker has exited and the VM has closed the port. */
int watchdog_run(int count, char **arguments);

#endif
