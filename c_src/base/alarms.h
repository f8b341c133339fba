/*
 * base/alarms: what is to be done at a point in time, and may be set for long.
 *
 * libevent hands the earliest of its own timers to epoll_wait as a timeout, and then the kernel sets up and takes down a timer whenever the loop
 * sleeps, which is 5 % of the CPU of a lone call. All alarms of a loop share one timer (platform_timer: on Linux a timerfd) that is set anew only
 * when an earlier one comes. libevent's timers stay for what ends soon, such as a try again.
 *
 * Most alarms are set for one of a few spans (the timeout of calls, say) and come in the order in which they were set: they stand in a line for each
 * span, of which only the first is in the tree of all. So one of many costs as much as one of few.
 *
 * The alarm is embedded in its object, so setting it cannot fail. It never comes early, and those of one point in time come in the order in
 * which they were set. One thread.
 */
#ifndef HM_BASE_ALARMS_H
#define HM_BASE_ALARMS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include <bsd/sys/tree.h>

#include "base/clock.h"

struct event_base;
struct alarms;
struct alarm_line;

struct alarm {
    RB_ENTRY(alarm) link; /* while it is the first of its line, or in none */
    TAILQ_ENTRY(alarm) behind;
    struct alarm_line *line;
    struct mono due;
    uint64_t number;
    void (*fire)(struct alarm *alarm); /* set by the owner; may set this or any other alarm, clear it, and free its object */
    bool is_set;
};

/* NULL without memory or descriptors (errno). base is lent. */
struct alarms *alarms_new(struct event_base *base);
/* Gives a forked process a timer of its own, after event_reinit. Returns false like alarms_new. */
bool alarms_reopen(struct alarms *alarms, struct event_base *base);
/* Those that are set do not fire any more. NULL does nothing. Not from an alarm. */
void alarms_free(struct alarms *alarms);
/* One that is set is moved. What is due already fires when the loop comes round. */
void alarm_set(struct alarms *alarms, struct alarm *alarm, struct mono due);
void alarm_set_ms(struct alarms *alarms, struct alarm *alarm, int64_t ms);
void alarm_clear(struct alarms *alarms, struct alarm *alarm);
/* The object of an alarm. */
#define alarm_owner(alarm, type, member) ((type *)(void *)((char *)(alarm) - offsetof(type, member)))

#endif
