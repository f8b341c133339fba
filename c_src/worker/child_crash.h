/*
 * worker/child_crash: prints a backtrace when the process crashes.
 */
#ifndef HM_WORKER_CHILD_CRASH_H
#define HM_WORKER_CHILD_CRASH_H

/*
 * Installs handlers for the crash signals, and an alternate stack for them on this thread. Does nothing under AddressSanitizer, whose report says more. A
 * crash writes the heading to fd, and then a backtrace in the format of backtrace_symbols_fd. The backtrace begins with the function that crashed. If
 * another process has sent the signal, the line "sent by process PID" follows. Then the signal ends the process. The heading must stay valid.
 */
void child_crash_watch(int fd, const char *heading);
/* Gives this thread an alternate stack for the handlers, until it exits. Without one, a stack overflow produces no backtrace. */
void child_crash_watch_thread(void);
/* Removes the handlers. Call it in a forked process. Async-signal-safe. */
void child_crash_forget(void);

#endif
