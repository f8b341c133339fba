/*
 * base/spares: a few buffers that large messages use in turn.
 *
 * Fresh pages cost more than the copy that fills them. base/malloc_tuning avoids them, but also affects a host's own allocations.
 * A node that may not tune malloc uses this module instead. Each buffer is a mapping, because a block in the heap would keep malloc from
 * returning the memory below it. Pages are unmapped when they have been unused for one or two idle periods.
 *
 * A buffer has the estimated size of the largest recent message. By default, its unused pages are freed within 30 seconds.
 * There are no buffers under `ulimit -v`, `ulimit -d` or mlockall(MCL_FUTURE). One thread.
 */
#ifndef HM_BASE_SPARES_H
#define HM_BASE_SPARES_H

#include "base/alarms.h"
#include "base/bytes.h"

enum { SPARES_COUNT = 4, SPARE_MAX_BYTES = 8 * 1024 * 1024 };
/* A host can have many clients. glibc reuses their larger blocks by itself, because those do not shrink before they are freed. */
enum { SPARE_MAX_CLIENT_BYTES = 384 * 1024 };

/* A struct of zeros has no buffers. */
struct spares {
    struct alarms *alarms;
    struct alarm alarm;
    int64_t idle_ms;
    size_t max_bytes;                /* of a message; the owner may lower it */
    struct spare *all[SPARES_COUNT]; /* NULL until needed */
};

void spares_init(struct spares *spares, struct alarms *alarms, int64_t idle_ms);
/* Call it before the alarms are freed. Blocks that are in use stay valid. */
void spares_fini(struct spares *spares);
/* Returns an empty block with room for this size, or NULL if no buffer is free or large enough. `spares` may be NULL. */
struct block *spares_take(struct spares *spares, uint64_t expected_bytes);

/* block_resize and block_release call these for a block whose `front` is BLOCK_IN_SPARE. */
struct block *spare_resize(struct block *block, size_t size);
void spare_release(struct block *block);

#endif
