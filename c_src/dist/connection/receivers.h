/*
 * dist/connection/receivers: the pids that still have to get a queued broadcast. All are of one node.
 *
 * Consecutive broadcasts to the same pids share one list. The lists count in output->held. Only the files of dist/connection/output call this.
 */
#ifndef HM_DIST_RECEIVERS_H
#define HM_DIST_RECEIVERS_H

#include "dist/connection/output.h"

/* A range of a list. All zeros is an empty range. */
struct receivers {
    struct pid_list *list;
    size_t next, end;
};

static inline size_t receivers_left(const struct receivers *receivers) {
    return receivers->end - receivers->next;
}

/* Appends at least one pid. If allocation fails, returns false and appends none. */
bool receivers_add(struct output *output, struct receivers *receivers, const hm_pid pids[], size_t count);
/* Removes the first receiver, and writes it over the encoded pid that ends at `pid_end`. */
void receivers_take(struct receivers *receivers, uint8_t *pid_end);
void receivers_fini(struct output *output, struct receivers *receivers);

#endif
