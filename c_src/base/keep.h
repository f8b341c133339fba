/*
 * base/keep: controls how much freed memory malloc keeps for the next message.
 *
 * Fresh memory costs more than the copy that fills it, because the kernel clears it page by page. So during heavy traffic malloc keeps freed
 * memory, up to a limit. After an idle period, most of it returns to the system. malloc's settings affect the whole process, so only a process
 * that runs nothing but its node uses this module. One thread.
 */
#ifndef HM_BASE_KEEP_H
#define HM_BASE_KEEP_H

#include <stddef.h>

#include "base/alarms.h"

enum { KEEP_NOTED = 64 * 1024 }; /* smaller transfers need no fresh memory */

struct keep {
    struct alarms *alarms; /* NULL: malloc is left alone */
    struct alarm alarm;    /* set while freed memory is kept */
    size_t idle, busy;     /* how many bytes malloc keeps when idle, and when busy */
    int64_t rest_ms;
    bool was_used;         /* since the alarm was set */
};

/* Checks for traffic every rest_ms. The checks stop while there is no traffic. */
void keep_init(struct keep *keep, struct alarms *alarms, size_t idle, size_t busy, int64_t rest_ms);
/* Releases memory as after a long idle period. Call it before the alarms are freed. */
void keep_fini(struct keep *keep);

/* Returns freed memory to the system now, also during heavy traffic. */
void keep_give_back(const struct keep *keep);

void keep_begin(struct keep *keep);
/* Records that this many bytes were received or sent. */
static inline void keep_note(struct keep *keep, size_t bytes) {
    if (bytes < KEEP_NOTED || !keep->alarms)
        return;
    keep->was_used = true;
    if (!keep->alarm.is_set)
        keep_begin(keep);
}

#endif
