/*
 * otp/typed/counts: what a node has counted about the calls of one typed function.
 *
 * Only the node's thread writes, so counting needs no locked instruction. Any thread may read, which is how a function that holds the node's thread
 * gets named. A reader may see a call that is only partly counted.
 */
#ifndef HM_OTP_TYPED_COUNTS_H
#define HM_OTP_TYPED_COUNTS_H

#include <stdatomic.h>

#include "node/registry.h"

enum call_ending {
    ENDING_OK,
    ENDING_ERROR,     /* it returned {error, Reason} from HM_DEF_OK */
    ENDING_BADARG,    /* it raised because of an argument */
    ENDING_FAILED,    /* it raised for any other reason */
    ENDING_ABANDONED, /* its caller gave up while it waited, or while it ran on the pool */
    ENDINGS,
};

/* Starts zeroed. */
struct call_counts {
    _Atomic uint64_t runs, run_ns;
    _Atomic uint64_t endings[ENDINGS];
    _Atomic uint64_t times[REGISTRY_BOUNDS + 1], time_ns; /* from arrival to end, by REGISTRY_LATE_BOUND_SECONDS */
    _Atomic uint64_t waiting, on_pool;
    _Atomic uint64_t began_ns; /* of the oldest running call, or 0 */
};

static inline uint64_t count_get(const _Atomic uint64_t *count) {
    return atomic_load_explicit(count, memory_order_relaxed);
}

static inline void count_set(_Atomic uint64_t *count, int64_t value) {
    atomic_store_explicit(count, (uint64_t)value, memory_order_relaxed);
}

static inline void count_add(_Atomic uint64_t *count, int64_t amount) {
    count_set(count, (int64_t)count_get(count) + amount);
}

static inline void counts_note_run(struct call_counts *counts, int64_t ns) {
    count_add(&counts->runs, 1);
    count_add(&counts->run_ns, ns);
}

/* `ns` includes the wait. */
static inline void counts_note_end(struct call_counts *counts, enum call_ending ending, int64_t ns) {
    count_add(&counts->endings[ending], 1);
    count_add(&counts->times[registry_late_place(ns)], 1);
    count_add(&counts->time_ns, ns);
}

#endif
