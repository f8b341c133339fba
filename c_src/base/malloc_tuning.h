/*
 * base/malloc_tuning: controls how much freed memory malloc keeps for the next message.
 *
 * Fresh memory costs more than the copy that fills it, because the kernel clears it page by page. So during heavy traffic malloc keeps freed
 * memory, up to a limit. After an idle period, most of it returns to the system. malloc's settings affect the whole process, so only a process
 * that runs nothing but its node uses this module. One thread.
 */
#ifndef HM_BASE_MALLOC_TUNING_H
#define HM_BASE_MALLOC_TUNING_H

#include <stddef.h>

#include "base/alarms.h"

enum { MALLOC_TUNING_NOTED = 64 * 1024 }; /* smaller transfers need no fresh memory */

struct malloc_tuning {
    struct alarms *alarms; /* NULL: malloc is left alone */
    struct alarm alarm;    /* set while freed memory is kept */
    size_t idle, busy;     /* how many bytes malloc keeps when idle, and when busy */
    int64_t rest_ms;
    bool was_used;         /* since the alarm was set */
};

/* Checks for traffic every rest_ms. The checks stop while there is no traffic. */
void malloc_tuning_init(struct malloc_tuning *tuning, struct alarms *alarms, size_t idle, size_t busy, int64_t rest_ms);
/* Releases memory as after a long idle period. Call it before the alarms are freed. */
void malloc_tuning_fini(struct malloc_tuning *tuning);

/* Returns freed memory to the system now, also during heavy traffic. */
void malloc_tuning_give_back(const struct malloc_tuning *tuning);

void malloc_tuning_begin(struct malloc_tuning *tuning);
/* Records that this many bytes were received or sent. */
static inline void malloc_tuning_note(struct malloc_tuning *tuning, size_t bytes) {
    if (bytes < MALLOC_TUNING_NOTED || !tuning->alarms)
        return;
    tuning->was_used = true;
    if (!tuning->alarm.is_set)
        malloc_tuning_begin(tuning);
}

#endif
