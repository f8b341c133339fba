/*
 * dist/flow/pacer: when the next large bytes go to a peer on this machine.
 *
 * Who writes faster than the peer reads fills the peer's socket, some 500 KB in a BEAM's, and whatever is small stands in line there. So large bytes go in
 * helpings, the next one when the peer has nearly read the last. The system tells what is unread (platform_unread); how fast it is read, and so when to look
 * again, follows from that.
 *
 * A caller that has its next call as soon as it has the answer, a talk, sets the time itself: a smaller helping goes right behind each answer, and is read
 * while the next call is on its way. Then nothing goes until that has come, or is late.
 *
 * Calls and helpings share one scheduler of the BEAM, so what one gains the other loses. With two processors and messages of 1 MiB, a call of a talk takes
 * 1.7 times as long as alone while they have 0.9 of a BEAM's rate; with helpings of 256 KiB 2.6 times at 1.4.
 *
 * vmsplice instead of writing is up to half as fast again. But the peer then reads our memory itself, also after a connection has ended and what
 * was lent is given back: a message could arrive with other bytes.
 *
 * Arithmetic only. Where nobody tells what is unread, there is no pacer.
 */
#ifndef HM_DIST_PACER_H
#define HM_DIST_PACER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

/* Each is a fragment's size, too. A BEAM copies what comes in fragments once more, and has memory of up to 512 KiB at hand: with the larger one it takes
 * half the time that it takes with 64 KiB. On a network others would wait too long for such a piece. */
enum { PACER_HELPING = 256 * 1024, PACER_TALK_HELPING = 128 * 1024 };

struct pacer {
    double rate;   /* bytes that are read in a nanosecond */
    size_t unread; /* when it was looked at last, and what went since */
    struct mono looked, due;
    struct mono heard;  /* the last small message */
    struct mono talked; /* the last one that was part of a talk */
};

void pacer_init(struct pacer *pacer);
/* Whether it is time to look. */
static inline bool pacer_is_due(const struct pacer *pacer, struct mono now) {
    return now.ns >= pacer->due.ns;
}
/* A small message of another process is about to be written: it is time to look. */
void pacer_hear(struct pacer *pacer, struct mono now);
/* So much is unread now: the helping that may go. If that is 0, it is due later. */
size_t pacer_look(struct pacer *pacer, size_t unread, struct mono now);
/* So many bytes of a helping went since the last look. */
void pacer_wrote(struct pacer *pacer, size_t size);
/* The size of the fragments of a message that begins now. */
size_t pacer_piece(const struct pacer *pacer);

#endif
