#include "worker/growth.h"

#include <pthread.h>
#include <time.h>

#include "base/platform.h"
#include "worker/child_life.h"

enum {
    MIN_GROWTH_BYTES = 16 << 20,
    PAUSE_FACTOR = 100 /* measuring takes one part in this many of the time; a fragmented heap makes it slow */
};

static struct {
    pthread_mutex_t lock;
    int64_t next_ns;
    uint64_t least_allocated, least_resident; /* since the last report */
} growth = {.lock = PTHREAD_MUTEX_INITIALIZER, .least_allocated = UINT64_MAX, .least_resident = UINT64_MAX};

/* The step is proportional, so a worker whose objects are all in use causes few collections. */
static bool has_grown(uint64_t *least, uint64_t bytes) {
    if (bytes < *least)
        *least = bytes;
    return bytes - *least > MIN_GROWTH_BYTES && bytes - *least > *least / 4;
}

/* Resident memory misses the reuse of freed blocks. The count of malloc misses other allocators. */
static void growth_measure(void) {
    struct platform_heap heap = platform_heap();
    uint64_t allocated = heap.used + heap.mapped, resident = platform_resident_bytes();
    if (has_grown(&growth.least_allocated, allocated) || has_grown(&growth.least_resident, resident)) {
        growth.least_allocated = allocated;
        growth.least_resident = resident;
        child_life_report_growth();
    }
}

void growth_check(void) {
    if (pthread_mutex_trylock(&growth.lock) != 0)
        return;
    int64_t now_ns = mono_now().ns;
    if (now_ns >= growth.next_ns) {
        int64_t before_ns = thread_cpu_ns();
        growth_measure();
        growth.next_ns = now_ns + PAUSE_FACTOR * (thread_cpu_ns() - before_ns);
    }
    pthread_mutex_unlock(&growth.lock);
}
