/*
 * Decides when the threads of an opened client poll instead of sleeping. They never do without the option linger_us.
 *
 * A call wakes a thread three times, which takes longer than a BEAM on the same machine needs to answer. So they poll while answers come quickly. They
 * yield the processor each time, and stop polling for a while when other work has kept it.
 */
#include <sched.h>

#include "api/client/private.h"

enum {
    AFTER_ANSWER_NS = 50 * 1000, /* a caller in a loop asks again within this time */
    LOST_NS = 1000 * 1000,       /* a yield that takes longer has given a time slice away */
    PAUSE_FACTOR = 20,           /* so such yields cost a twentieth of the time at most */
    MAX_PAUSE_NS = 1000 * 1000 * 1000,
};

struct mono spin_deadline(const struct spin *spin, struct mono asked) {
    return (struct mono){spin->is_quick ? asked.ns + spin->limit_ns : 0};
}

void spin_note_answer(struct spin *spin, struct mono asked, bool is_near, bool is_last) {
    struct mono now = mono_now();
    spin->is_quick = is_near && now.ns - asked.ns < spin->limit_ns;
    if (is_last)
        spin->node_deadline.ns = spin->is_quick ? now.ns + AFTER_ANSWER_NS : 0;
}

bool spin_continues(struct spin *spin, struct mono deadline) {
    struct mono before = mono_now();
    if (before.ns >= deadline.ns || before.ns < spin->paused_until_ns)
        return false;
    sched_yield();
    struct mono after = mono_now();
    int64_t lost_ns = after.ns - before.ns;
    if (lost_ns >= LOST_NS)
        spin->paused_until_ns = after.ns + (lost_ns < MAX_PAUSE_NS / PAUSE_FACTOR ? lost_ns * PAUSE_FACTOR : MAX_PAUSE_NS);
    return lost_ns < LOST_NS;
}
