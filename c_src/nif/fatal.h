/*
 * nif/fatal: how the worker ends when it cannot go on. The VM logs the message and starts another worker.
 */
#ifndef HM_NIF_FATAL_H
#define HM_NIF_FATAL_H

/* Writes a line to standard error and aborts, so the backtrace shows who has called. */
_Noreturn void nif_fatal(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
