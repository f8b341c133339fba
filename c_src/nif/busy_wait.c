#include "nif/busy_wait.h"

#include <sched.h>

#include "base/clock.h"

enum { POLL_NS = 50 * 1000, TOLERATED_MISSES = 4, MAX_MISSES = TOLERATED_MISSES + 7 };

/* A yield that takes this long has given a whole time slice to another program. A sleeping thread would have
 * been woken sooner. */
enum { DISPLACED_NS = 1000 * 1000, DISPLACED_SKIPS = 500 };

void busy_wait(struct busy_wait *history, struct frame_input *input) {
    if (history->skips) {
        history->skips--;
        return;
    }
    int64_t start_ns = mono_now().ns, waited_ns;
    bool has_arrived;
    do {
        sched_yield();
        has_arrived = frame_input_poll(input);
        waited_ns = mono_now().ns - start_ns;
    } while (!has_arrived && waited_ns < POLL_NS);

    if (waited_ns >= DISPLACED_NS) {
        history->skips = DISPLACED_SKIPS;
    } else if (has_arrived) {
        history->misses /= 2;
    } else {
        history->misses += history->misses < MAX_MISSES;
        if (history->misses > TOLERATED_MISSES)
            history->skips = 1U << (history->misses - TOLERATED_MISSES);
    }
}
