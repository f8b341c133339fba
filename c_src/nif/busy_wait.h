/*
 * nif/busy_wait: polls briefly for the next request, because waking a thread takes longer than a small call.
 */
#ifndef HM_NIF_BUSY_WAIT_H
#define HM_NIF_BUSY_WAIT_H

#include "nif/frames.h"

/* The history of one thread. It starts zeroed. */
struct busy_wait {
    unsigned misses; /* recent waits that have not helped */
    unsigned skips;  /* the number of waits to skip */
};

/* Returns when input has arrived, or after about 50 microseconds. Returns at once if that has not helped lately. */
void busy_wait(struct busy_wait *history, struct frame_input *input);

#endif
