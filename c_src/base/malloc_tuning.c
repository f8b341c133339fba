#include "base/malloc_tuning.h"

#include "base/platform.h"

static void rest(const struct malloc_tuning *tuning) {
    platform_keep_memory(tuning->idle);
    platform_give_memory_back(tuning->idle);
}

static void on_alarm(struct alarm *alarm) {
    struct malloc_tuning *tuning = alarm_owner(alarm, struct malloc_tuning, alarm);
    if (tuning->was_used)
        alarm_set_ms(tuning->alarms, alarm, tuning->rest_ms);
    else
        rest(tuning);
    tuning->was_used = false;
}

void malloc_tuning_init(struct malloc_tuning *tuning, struct alarms *alarms, size_t idle, size_t busy, int64_t rest_ms) {
    *tuning = (struct malloc_tuning){.alarms = alarms, .alarm.fire = on_alarm, .idle = idle, .busy = busy, .rest_ms = rest_ms};
    platform_keep_memory(idle);
}

void malloc_tuning_give_back(const struct malloc_tuning *tuning) {
    if (tuning->alarms)
        platform_give_memory_back(tuning->idle);
}

void malloc_tuning_begin(struct malloc_tuning *tuning) {
    platform_keep_memory(tuning->busy);
    alarm_set_ms(tuning->alarms, &tuning->alarm, tuning->rest_ms);
}

void malloc_tuning_fini(struct malloc_tuning *tuning) {
    if (!tuning->alarms || !tuning->alarm.is_set)
        return;
    alarm_clear(tuning->alarms, &tuning->alarm);
    rest(tuning);
}
