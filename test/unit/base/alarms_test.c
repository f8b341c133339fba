#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

#include "base/alarms.h"
#include "support/held_clock.h"

static struct event_base *base;
static struct alarms *alarms;
static char fired[64];
static bool is_early;

struct bell {
    struct alarm alarm;
    char name;
    int again;          /* how often it sets itself anew, at once */
    struct bell *clear; /* when it fires */
};

static void ring(struct alarm *alarm) {
    struct bell *bell = alarm_owner(alarm, struct bell, alarm);
    fired[strlen(fired)] = bell->name;
    is_early |= mono_now().ns < alarm->due.ns;
    if (bell->clear)
        alarm_clear(alarms, &bell->clear->alarm);
    if (bell->again-- > 0)
        alarm_set_ms(alarms, alarm, 0);
}

static struct bell make(char name) {
    return (struct bell){.alarm.fire = ring, .name = name};
}

static int begin(void **state) {
    (void)state;
    base = event_base_new();
    alarms = base ? alarms_new(base) : NULL;
    memset(fired, 0, sizeof fired);
    is_early = false;
    return alarms ? 0 : -1;
}

static int end(void **state) {
    (void)state;
    alarms_free(alarms);
    event_base_free(base);
    return 0;
}

static void await(size_t count) {
    while (strlen(fired) < count)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
}

static void they_fire_in_the_order_of_their_times_and_never_early(void **state) {
    (void)state;
    struct bell late = make('c'), first = make('a'), second = make('b'), same = make('d');
    clock_hold();
    alarm_set_ms(alarms, &late.alarm, 25);
    alarm_set_ms(alarms, &first.alarm, 5); /* earlier than what the loop was going to wake for */
    alarm_set_ms(alarms, &second.alarm, 15);
    alarm_set(alarms, &same.alarm, late.alarm.due);
    clock_release();
    await(4);
    assert_string_equal(fired, "abcd");
    assert_false(is_early);
    assert_false(first.alarm.is_set || second.alarm.is_set || late.alarm.is_set || same.alarm.is_set);
}

static void one_that_is_set_again_is_moved(void **state) {
    (void)state;
    struct bell bell = make('a'), other = make('b');
    alarm_set_ms(alarms, &bell.alarm, 1);
    clock_hold();
    alarm_set_ms(alarms, &bell.alarm, 20);
    alarm_set_ms(alarms, &other.alarm, 10);
    clock_release();
    await(2);
    assert_string_equal(fired, "ba");
}

static void one_that_is_cleared_does_not_fire_even_when_it_is_due(void **state) {
    (void)state;
    struct bell cleared = make('x'), first = make('a'), due = make('x'), last = make('z');
    first.clear = &due;
    alarm_set_ms(alarms, &cleared.alarm, 1);
    alarm_clear(alarms, &cleared.alarm);
    alarm_clear(alarms, &cleared.alarm);
    alarm_set_ms(alarms, &first.alarm, 2);
    alarm_set(alarms, &due.alarm, first.alarm.due);
    alarm_set_ms(alarms, &last.alarm, 10);
    await(2);
    assert_string_equal(fired, "az");
}

static void one_that_sets_itself_anew_lets_the_loop_go_on(void **state) {
    (void)state;
    struct bell bell = make('a');
    bell.again = 3;
    alarm_set_ms(alarms, &bell.alarm, 0);
    event_base_loop(base, EVLOOP_ONCE);
    assert_string_equal(fired, "a");
    await(4);
    assert_string_equal(fired, "aaaa");
}

static void drop(struct alarm *alarm) {
    fired[strlen(fired)] = 'x';
    free(alarm_owner(alarm, struct bell, alarm));
}

static void its_object_may_end_with_it(void **state) {
    (void)state;
    struct bell after = make('b'), *bell = calloc(1, sizeof *bell);
    assert_non_null(bell);
    bell->alarm.fire = drop;
    alarm_set_ms(alarms, &bell->alarm, 1);
    alarm_set_ms(alarms, &after.alarm, 2);
    await(2);
    assert_string_equal(fired, "xb");
}

static void a_wait_of_any_length_may_be_asked_for(void **state) {
    (void)state;
    struct bell never = make('n'), past = make('p'), bell = make('a');
    alarm_set_ms(alarms, &never.alarm, INT64_MAX);
    assert_int_equal(never.alarm.due.ns, INT64_MAX);
    alarm_set_ms(alarms, &bell.alarm, -5);
    alarm_set(alarms, &past.alarm, (struct mono){0});
    await(2);
    assert_string_equal(fired, "pa");
    assert_true(never.alarm.is_set);
    alarm_clear(alarms, &never.alarm);
}

static struct mono last;
static int count;

static void check_order(struct alarm *alarm) {
    assert_true(alarm->due.ns >= last.ns);
    last = alarm->due;
    count++;
}

/* More spans than there are lines, and a third of all is cleared, first ones and others. */
static void many_spans_fire_in_order(void **state) {
    (void)state;
    enum { MANY = 300, SPANS = 25 };
    static struct alarm many[MANY];
    uint32_t random = 7;
    for (int i = 0; i < MANY; i++) {
        random = random * 1664525 + 1013904223;
        many[i].fire = check_order;
        alarm_set_ms(alarms, &many[i], 1 + (random >> 16) % SPANS);
    }
    for (int i = 0; i < MANY; i += 3)
        alarm_clear(alarms, &many[i]);
    last = (struct mono){0};
    count = 0;
    while (count < MANY - MANY / 3)
        event_base_loop(base, EVLOOP_ONCE);
    event_base_loop(base, EVLOOP_NONBLOCK);
    assert_int_equal(count, MANY - MANY / 3);
}

static void of_many_each_that_is_set_fires_once_and_in_order(void **state) {
    (void)state;
    enum { MANY = 5000 };
    struct alarm *many = calloc(MANY, sizeof *many);
    assert_non_null(many);
    struct mono now = mono_now();
    uint32_t random = 1;
    for (int i = 0; i < MANY; i++) {
        random = random * 1664525 + 1013904223;
        many[i].fire = check_order;
        alarm_set(alarms, &many[i], (struct mono){now.ns - (random >> 12)});
        if (random & 0x400000)
            alarm_clear(alarms, &many[(random >> 8) % (unsigned)(i + 1)]);
    }
    int set = 0;
    for (int i = 0; i < MANY; i++)
        set += many[i].is_set;
    assert_true(set > MANY / 4 && set < MANY);
    last = (struct mono){0};
    count = 0;
    while (count < set)
        event_base_loop(base, EVLOOP_ONCE);
    event_base_loop(base, EVLOOP_NONBLOCK);
    assert_int_equal(count, set);
    free(many);
}

static void what_is_set_when_they_end_does_not_fire(void **state) {
    (void)state;
    struct bell bell = make('a');
    alarm_set_ms(alarms, &bell.alarm, 0);
    alarms_free(alarms);
    assert_false(bell.alarm.is_set);
    alarms = alarms_new(base);
    assert_non_null(alarms);
    event_base_loop(base, EVLOOP_NONBLOCK);
    assert_string_equal(fired, "");
}

/* In a 32-bit time_t, the far time would wrap to the present. */
static void a_far_alarm_does_not_wake_the_loop(void **state) {
    (void)state;
    struct bell far = make('a');
    struct timeval pause = timeval_of_ms(20);
    alarm_set_ms(alarms, &far.alarm, 1000LL << 32);
    event_base_loopexit(base, &pause);
    assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
    assert_true(event_base_got_exit(base));
    alarm_clear(alarms, &far.alarm);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(they_fire_in_the_order_of_their_times_and_never_early, begin, end),
        cmocka_unit_test_setup_teardown(one_that_is_set_again_is_moved, begin, end),
        cmocka_unit_test_setup_teardown(one_that_is_cleared_does_not_fire_even_when_it_is_due, begin, end),
        cmocka_unit_test_setup_teardown(one_that_sets_itself_anew_lets_the_loop_go_on, begin, end),
        cmocka_unit_test_setup_teardown(many_spans_fire_in_order, begin, end),
        cmocka_unit_test_setup_teardown(its_object_may_end_with_it, begin, end),
        cmocka_unit_test_setup_teardown(a_wait_of_any_length_may_be_asked_for, begin, end),
        cmocka_unit_test_setup_teardown(a_far_alarm_does_not_wake_the_loop, begin, end),
        cmocka_unit_test_setup_teardown(of_many_each_that_is_set_fires_once_and_in_order, begin, end),
        cmocka_unit_test_setup_teardown(what_is_set_when_they_end_does_not_fire, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
