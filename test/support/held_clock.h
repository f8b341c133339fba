/*
 * Lets a test hold mono_now(), so that a busy machine cannot use up a short time limit. Include it in one file of a
 * program without threads. libevent reads the coarse clock, so its timers still fire. Alarms need a running clock.
 */
#ifndef TEST_SUPPORT_HELD_CLOCK_H
#define TEST_SUPPORT_HELD_CLOCK_H

#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"

static struct mono held_clock; /* 0 while the clock runs */

/* Replaces the C library's. */
int clock_gettime(clockid_t clock, struct timespec *now) {
    if (clock != CLOCK_MONOTONIC || !held_clock.ns)
        return (int)syscall(SYS_clock_gettime, clock, now);
    *now = (struct timespec){.tv_sec = held_clock.ns / 1000000000, .tv_nsec = held_clock.ns % 1000000000};
    return 0;
}

static inline void clock_hold(void) {
    held_clock = mono_now();
}

static inline void clock_release(void) {
    held_clock.ns = 0;
}

#endif
