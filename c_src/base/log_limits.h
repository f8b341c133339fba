/*
 * base/log_limits: limits the rate of log lines, so that a peer cannot fill a disk.
 *
 * Each id has a token bucket for each level. A second after a line was dropped, a line with the id log.limit reports
 * the count. base/log asks before each line. Nothing here allocates. Node thread only, except for log_limits_admit.
 */
#ifndef HM_BASE_LOG_LIMITS_H
#define HM_BASE_LOG_LIMITS_H

#include "base/alarms.h"
#include "base/log.h"

enum {
    LOG_PER_SECOND = 50,
    LOG_INFO_BURST = 2000, /* each info line records an event; the burst of other levels is LOG_PER_SECOND */
    LOG_BUCKETS = 256,
};

struct log_bucket {
    uint64_t key;        /* a hash of the level and the whole id */
    struct mono full_at; /* when it has all its tokens again */
    uint64_t dropped;    /* since the last report */
    enum log_level level;
    char id[60];
};

struct log_limits {
    const struct log *log;
    struct alarms *alarms;
    struct alarm report;
    struct mono report_due;                   /* 0: no line is dropped */
    _Atomic uint64_t written[LOG_DEBUG + 1], dropped; /* the totals, for metrics */
    int info_burst;                           /* the owner may lower it */
    size_t count;
    struct log_bucket buckets[LOG_BUCKETS + 1]; /* further ids share the last one while all others are in use */
};

/* Starts to limit `log`. `limits` must be zeroed. The caller lends `log` and `alarms` until log_limits_fini. */
void log_limits_init(struct log_limits *limits, struct log *log, struct alarms *alarms);
/* Writes the last report, and ends the limits of `log` if it has any. */
void log_limits_fini(struct log *log);

/* Counts a line. Returns false if it has to be dropped. Any thread, under log_lock. */
bool log_limits_admit(struct log_limits *limits, enum log_level level, const char *id);
/* Sets the alarm for the report, if a line was dropped. Under log_lock. */
void log_limits_schedule(struct log_limits *limits);
/* Reports the dropped lines now. Accepts zeroed limits. */
void log_limits_report(struct log_limits *limits);

#endif
