#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log_limits.h"
#include "support/held_clock.h"

static struct fixture {
    struct event_base *base;
    struct alarms *alarms;
    struct log log;
    struct log_limits limits;
    long written, reported;
    char report[200];
} it;

static void count_line(void *arg, enum log_level level, const char *id, const char *text) {
    if (strcmp(id, "log.limit") != 0) {
        it.written++;
        return;
    }
    snprintf(it.report, sizeof it.report, "%s %s", log_level_name(level), text);
    it.reported += strtol(strchr(text, '(') + 1, NULL, 10);
}

static int setup(void **state) {
    it = (struct fixture){.base = event_base_new(), .log = {.level = LOG_INFO, .write = count_line}};
    it.alarms = alarms_new(it.base);
    log_limits_init(&it.limits, &it.log, it.alarms);
    clock_hold();
    return 0;
}

static int teardown(void **state) {
    clock_release();
    log_limits_fini(&it.log);
    alarms_free(it.alarms);
    event_base_free(it.base);
    return 0;
}

/* Logs `count` lines with the id test.NUMBER. Returns how many were written. */
static long burst(enum log_level level, int number, int count) {
    char id[32];
    long before = it.written;
    snprintf(id, sizeof id, "test.%d", number);
    for (int i = 0; i < count; i++)
        log_write(&it.log, level, id, "a line");
    return it.written - before;
}

static void a_burst_passes_and_a_flood_is_limited(void **state) {
    assert_int_equal(burst(LOG_INFO, 0, 3000), 2000);
    for (int second = 1; second <= 5; second++) {
        held_clock = mono_after_ms(held_clock, 1000);
        assert_int_equal(burst(LOG_INFO, 0, 1050), 50);
        assert_int_equal(it.reported, second * 1000);
    }
    held_clock = mono_after_ms(held_clock, 3600000);
    assert_int_equal(burst(LOG_INFO, 0, 3000), 2000);
}

static void the_report_needs_no_further_line(void **state) {
    assert_int_equal(burst(LOG_WARN, 7, 200), 50);
    clock_release();
    for (struct mono start = mono_now(); !it.reported && mono_ms_between(start, mono_now()) < 30000; usleep(1000))
        event_base_loop(it.base, EVLOOP_NONBLOCK);
    assert_string_equal(it.report, "warn too many lines of test.7 (150 similar lines were dropped)");
}

static void a_flood_hides_no_other_id_or_level(void **state) {
    burst(LOG_INFO, 0, 3000);
    assert_int_equal(burst(LOG_ERROR, 0, 1), 1);
    for (int number = 1; number < 4 * LOG_BUCKETS; number++) {
        held_clock = mono_after_ms(held_clock, 5);
        assert_true(burst(LOG_INFO, 0, 3) < 3);
        assert_int_equal(burst(LOG_WARN, number, 50), 50);
    }
}

static void floods_of_many_ids_are_limited_and_counted(void **state) {
    for (int number = 0; number < 1000; number++)
        burst(LOG_WARN, number, 60);
    log_limits_fini(&it.log);
    assert_int_equal(it.written, (LOG_BUCKETS + 1) * 50);
    assert_int_equal(it.written + it.reported, 60000);
    assert_int_equal(it.limits.dropped, it.reported);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_burst_passes_and_a_flood_is_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(the_report_needs_no_further_line, setup, teardown),
        cmocka_unit_test_setup_teardown(a_flood_hides_no_other_id_or_level, setup, teardown),
        cmocka_unit_test_setup_teardown(floods_of_many_ids_are_limited_and_counted, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
