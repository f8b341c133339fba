/*
 * cli/node/spool: buffers the output of a command, which must keep reading its connections even while nobody reads what it prints.
 *
 * A BEAM suspends every process that sends to a node which does not read. So the spool never blocks: it buffers what the descriptor does not take, and
 * the event loop writes that later. A bounded spool that is full drops whole lines until half of it is free again.
 */
#ifndef HM_CLI_NODE_SPOOL_H
#define HM_CLI_NODE_SPOOL_H

#include <stddef.h>
#include <stdint.h>

struct event_base;
struct spool;

struct spool_events {
    void (*full)(void *arg);                    /* the first line of a gap was dropped */
    void (*dropped)(void *arg, uint64_t lines); /* the gap is over */
    void (*failed)(void *arg);                  /* the descriptor cannot be written; spool_flush returns why */
};

/* Borrows fd and events. Each of the events may be NULL. Returns NULL when out of memory. */
struct spool *spool_new(struct event_base *base, int fd, const struct spool_events *events, void *arg);
/* Sets how much may wait, not counting the longest line. A new spool has no bound. */
void spool_bound(struct spool *spool, size_t limit_bytes);
/* Writes, buffers or drops the text, as a whole. */
void spool_put(struct spool *spool, const char *text, size_t size);
/* Like spool_put, for a short message to the user. A full spool still takes it, up to 64 KiB over its bound. */
void spool_put_notice(struct spool *spool, const char *text, size_t size);
/* Blocks until everything is written. Returns 0, or the errno of the write that failed, now or earlier. */
int spool_flush(struct spool *spool);
/* spool may be NULL. */
void spool_free(struct spool *spool);

#endif
