/*
 * nif/cleanup: lets a call wait for the destructors that are due.
 *
 * In the VM, a scheduler runs a destructor before its next process. So a call can reuse a name or a lock that the destructor frees. Here destructors run
 * on other threads. A cleanup is a destructor, or work that may lead to one.
 */
#ifndef HM_NIF_CLEANUP_H
#define HM_NIF_CLEANUP_H

#include <stdint.h>

/* Any thread. Returns the argument for cleanup_end. */
uint64_t cleanup_begin(void);
void cleanup_end(uint64_t round);
/* One thread at a time. Waits at most a second for all cleanups. No later call waits for those that took longer. */
void cleanup_await(void);

#endif
