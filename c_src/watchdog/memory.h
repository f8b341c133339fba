/*
 * watchdog/memory: decides when a worker has to be killed for its memory. It reads Linux's /proc.
 *
 *     --memory-limit BYTES    the most memory that the worker may have, with what is swapped out
 *
 * Pages of files do not count, because the kernel can drop them. Each worker needs its own copy of the struct.
 */
#ifndef HM_WATCHDOG_MEMORY_H
#define HM_WATCHDOG_MEMORY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { MEMORY_EXCEEDED = -2 };

/* A zeroed struct has no limit. */
struct memory_watch {
    int64_t limit_bytes;
    int64_t worker_bytes, next_ms; /* the last sample, and when the next one is due */
};

/* Borrows the options at the start of `arguments`. Returns what follows them, or NULL if they are wrong. */
char **memory_watch_parse(struct memory_watch *watch, char **arguments);
/* Takes a sample if one is due. Returns the ms until the next one, -1 without a limit, or MEMORY_EXCEEDED. */
int memory_watch_tick(struct memory_watch *watch, pid_t worker, int64_t now_ms);

#endif
