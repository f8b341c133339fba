#include "base/alarms.h"

#include <stdlib.h>

#include "base/platform.h"

RB_HEAD(alarm_tree, alarm);

/* Alarms that were set for the same span, the oldest first. */
struct alarm_line {
    int64_t ms;
    TAILQ_HEAD(, alarm) queue;
};

enum { LINES = 16 }; /* other spans have no line */

struct alarms {
    struct alarm_tree tree;
    struct alarm_line lines[LINES];
    struct platform_timer timer;
    struct mono wakes; /* what the timer is set to; INT64_MAX: to nothing */
    uint64_t next_number;
};

static int compare(const struct alarm *a, const struct alarm *b) {
    if (a->due.ns != b->due.ns)
        return a->due.ns < b->due.ns ? -1 : 1;
    return a->number < b->number ? -1 : a->number > b->number;
}

/* RB_GENERATE_STATIC, whose __unused is BSD's. */
RB_GENERATE_INTERNAL(alarm_tree, alarm, link, compare, static __attribute__((unused)))

static void wake_at(struct alarms *alarms, struct mono due) {
    platform_timer_set(&alarms->timer, due);
    alarms->wakes = due;
}

/* Clearing leaves the timer as it is, so it may wake us for nothing. */
static void on_due(int fd, short what, void *arg) {
    (void)fd;
    (void)what;
    struct alarms *alarms = arg;
    struct alarm *alarm;
    struct mono now = mono_now();
    uint64_t before = alarms->next_number; /* one that is set again at once waits for the loop */
    while ((alarm = RB_MIN(alarm_tree, &alarms->tree)) && alarm->due.ns <= now.ns && alarm->number < before) {
        alarm_clear(alarms, alarm);
        alarm->fire(alarm);
    }
    wake_at(alarms, alarm ? alarm->due : (struct mono){INT64_MAX});
}

struct alarms *alarms_new(struct event_base *base) {
    struct alarms *alarms = calloc(1, sizeof *alarms);
    if (!alarms)
        return NULL;
    RB_INIT(&alarms->tree);
    for (int i = 0; i < LINES; i++)
        TAILQ_INIT(&alarms->lines[i].queue);
    alarms->wakes.ns = INT64_MAX;
    if (platform_timer_open(&alarms->timer, base, on_due, alarms))
        return alarms;
    free(alarms);
    return NULL;
}

bool alarms_reopen(struct alarms *alarms, struct event_base *base) {
    platform_timer_close(&alarms->timer);
    if (!platform_timer_open(&alarms->timer, base, on_due, alarms))
        return false;
    wake_at(alarms, alarms->wakes);
    return true;
}

void alarms_free(struct alarms *alarms) {
    if (!alarms)
        return;
    struct alarm *alarm;
    while ((alarm = RB_MIN(alarm_tree, &alarms->tree)))
        alarm_clear(alarms, alarm);
    platform_timer_close(&alarms->timer);
    free(alarms);
}

static void enter(struct alarms *alarms, struct alarm *alarm) {
    RB_INSERT(alarm_tree, &alarms->tree, alarm);
    if (alarm->due.ns < alarms->wakes.ns)
        wake_at(alarms, alarm->due);
}

static void prepare(struct alarms *alarms, struct alarm *alarm, struct mono due) {
    alarm_clear(alarms, alarm);
    alarm->due = due;
    alarm->number = alarms->next_number++;
    alarm->is_set = true;
}

void alarm_set(struct alarms *alarms, struct alarm *alarm, struct mono due) {
    prepare(alarms, alarm, due);
    enter(alarms, alarm);
}

/* That of this span, or one that nobody stands in. */
static struct alarm_line *line_for(struct alarms *alarms, int64_t ms) {
    struct alarm_line *empty = NULL;
    for (struct alarm_line *line = alarms->lines; line < alarms->lines + LINES; line++) {
        if (line->ms == ms)
            return line;
        if (!empty && TAILQ_EMPTY(&line->queue))
            empty = line;
    }
    if (empty)
        empty->ms = ms;
    return empty;
}

void alarm_set_ms(struct alarms *alarms, struct alarm *alarm, int64_t ms) {
    prepare(alarms, alarm, mono_after_ms(mono_now(), ms));
    alarm->line = line_for(alarms, ms);
    if (!alarm->line || TAILQ_EMPTY(&alarm->line->queue))
        enter(alarms, alarm);
    if (alarm->line)
        TAILQ_INSERT_TAIL(&alarm->line->queue, alarm, behind);
}

void alarm_clear(struct alarms *alarms, struct alarm *alarm) {
    if (!alarm->is_set)
        return;
    alarm->is_set = false;
    struct alarm_line *line = alarm->line;
    if (line) {
        bool is_first = TAILQ_FIRST(&line->queue) == alarm;
        TAILQ_REMOVE(&line->queue, alarm, behind);
        alarm->line = NULL;
        if (!is_first)
            return;
    }
    RB_REMOVE(alarm_tree, &alarms->tree, alarm);
    if (line && !TAILQ_EMPTY(&line->queue))
        enter(alarms, TAILQ_FIRST(&line->queue));
}
