/*
 * nif/cleanup: lets a call wait for pending destructors.
 *
 * In the VM, a scheduler runs a destructor before its next process. So a call can reuse a name or a lock that the destructor frees. Here destructors run
 * on other threads. A cleanup is a destructor, a `down` callback, or other work that may lead to a destructor.
 */
#ifndef HM_NIF_CLEANUP_H
#define HM_NIF_CLEANUP_H

#include <stdint.h>

/* Any thread. Returns the argument for cleanup_end. */
uint64_t cleanup_begin(void);
void cleanup_end(uint64_t round);
/* Waits at most a second for all cleanups. Later calls do not wait for a cleanup that took longer. One thread at a time. */
void cleanup_await(void);
/* Waits for all cleanups, without a limit. One thread at a time. */
void cleanup_await_all(void);

#endif
