/*
 * dist/pacer: when the next large bytes go to a peer on this machine.
 *
 * Who writes faster than the peer reads fills the peer's socket, some 500 KB in a BEAM's, and whatever is small stands in line there. So large bytes go in
 * helpings, the next one when the peer has nearly read the last. The system tells what is unread (platform_unread); how fast it is read, and so when to look
 * again, follows from that.
 *
 * Smaller helpings shorten that line at the cost of the large messages. With two processors and messages of 1 MiB, a small call takes 4.8 times as long as
 * alone while they have 1.4 times a BEAM's rate; with helpings of 128 KiB 2.6 times at 0.9; with 64 KiB into an empty socket 1.9 times at 0.5.
 *
 * Arithmetic only. Where nobody tells what is unread, there is no pacer.
 */
#ifndef HM_DIST_PACER_H
#define HM_DIST_PACER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

enum { PACER_HELPING = 256 * 1024 }; /* or a piece, where that is larger */

struct pacer {
    double rate;   /* bytes that are read in a nanosecond */
    size_t unread; /* when it was looked at last, and what went since */
    struct mono looked, due;
};

void pacer_init(struct pacer *pacer);
/* Whether it is time to look. */
static inline bool pacer_is_due(const struct pacer *pacer, struct mono now) {
    return now.ns >= pacer->due.ns;
}
/* So much is unread now: may the next helping go? If not, it is due later. */
bool pacer_look(struct pacer *pacer, size_t unread, struct mono now);
/* So many bytes went since the last look. */
void pacer_wrote(struct pacer *pacer, size_t size);

#endif
