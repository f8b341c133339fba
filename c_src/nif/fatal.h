/*
 * nif/fatal: aborts the worker when it cannot continue. The VM logs the message and starts another worker.
 */
#ifndef HM_NIF_FATAL_H
#define HM_NIF_FATAL_H

/* Writes a line to standard error and aborts. The backtrace then shows the caller. */
_Noreturn void nif_fatal(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
