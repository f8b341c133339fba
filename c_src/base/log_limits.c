#include "base/log_limits.h"

#include <inttypes.h>
#include <stdio.h>

enum { REPORT_MS = 1000, TOKEN_MS = 1000 / LOG_PER_SECOND };

/* FNV-1a. */
static uint64_t bucket_key(enum log_level level, const char *id) {
    const uint64_t basis = 0xcbf29ce484222325, prime = 0x100000001b3;
    uint64_t hash = (basis ^ level) * prime;
    for (; *id; id++)
        hash = (hash ^ (unsigned char)*id) * prime;
    return hash;
}

static struct log_bucket *bucket_for(struct log_limits *limits, enum log_level level, const char *id, struct mono now) {
    uint64_t key = bucket_key(level, id);
    struct log_bucket *unused = NULL;
    for (size_t i = 0; i < limits->count; i++) {
        struct log_bucket *bucket = &limits->buckets[i];
        if (bucket->key == key)
            return bucket;
        if (!unused && !bucket->dropped && bucket->full_at.ns <= now.ns)
            unused = bucket;
    }
    if (!unused)
        unused = &limits->buckets[limits->count <= LOG_BUCKETS ? limits->count++ : LOG_BUCKETS];
    bool is_shared = unused == &limits->buckets[LOG_BUCKETS];
    unused->key = is_shared ? 0 : key;
    unused->level = level;
    snprintf(unused->id, sizeof unused->id, "%s", is_shared ? "various ids" : id);
    return unused;
}

static bool bucket_take_token(struct log_bucket *bucket, int burst, struct mono now) {
    struct mono full_at = mono_after_ms(bucket->full_at.ns > now.ns ? bucket->full_at : now, TOKEN_MS);
    if (mono_ms_between(now, full_at) > burst * TOKEN_MS)
        return false;
    bucket->full_at = full_at;
    return true;
}

static void limits_write_report(struct log_limits *limits) {
    limits->report_due.ns = 0;
    for (size_t i = 0; i < limits->count; i++) {
        struct log_bucket *bucket = &limits->buckets[i];
        char text[160];
        if (!bucket->dropped)
            continue;
        snprintf(text, sizeof text, "too many lines of %s (%" PRIu64 " similar lines were dropped)", bucket->id, bucket->dropped);
        bucket->dropped = 0;
        limits->written[bucket->level]++;
        /* The dropped lines were wanted, so no level hides their report. */
        limits->log->write(limits->log->arg, bucket->level, "log.limit", text);
    }
}

bool log_limits_admit(struct log_limits *limits, enum log_level level, const char *id) {
    struct mono now = mono_now();
    /* A long handler keeps the alarm from firing. */
    if (limits->report_due.ns && limits->report_due.ns <= now.ns)
        limits_write_report(limits);
    struct log_bucket *bucket = bucket_for(limits, level, id, now);
    if (bucket_take_token(bucket, level == LOG_INFO ? limits->info_burst : LOG_PER_SECOND, now)) {
        limits->written[level]++;
        return true;
    }
    bucket->dropped++;
    limits->dropped++;
    if (!limits->report_due.ns)
        limits->report_due = mono_after_ms(now, REPORT_MS);
    return false;
}

void log_limits_schedule(struct log_limits *limits) {
    if (limits->report_due.ns && !limits->report.is_set)
        alarm_set(limits->alarms, &limits->report, limits->report_due);
}

void log_limits_report(struct log_limits *limits) {
    if (!limits->log)
        return;
    log_lock(limits->log);
    if (limits->report.is_set)
        alarm_clear(limits->alarms, &limits->report);
    limits_write_report(limits);
    log_unlock(limits->log);
}

static void limits_on_alarm(struct alarm *alarm) {
    log_limits_report(alarm_owner(alarm, struct log_limits, report));
}

void log_limits_init(struct log_limits *limits, struct log *log, struct alarms *alarms) {
    limits->log = log;
    limits->alarms = alarms;
    limits->report.fire = limits_on_alarm;
    limits->info_burst = LOG_INFO_BURST;
    log->limits = limits;
}

void log_limits_fini(struct log *log) {
    log_lock(log);
    if (log->limits)
        log_limits_report(log->limits);
    log->limits = NULL;
    log_unlock(log);
}
