/* The buffers of large messages are used again, within limits, and never while a message still needs them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "base/spares.h"

enum { SIZE = 100000, IDLE_MS = 10 };

static struct event_base *base;
static struct alarms *alarms;
static struct spares spares;

static int spares_set_up(void **state) {
    (void)state;
    base = event_base_new();
    alarms = base ? alarms_new(base) : NULL;
    spares_init(&spares, alarms, IDLE_MS);
    return alarms ? 0 : -1;
}

static int spares_tear_down(void **state) {
    (void)state;
    spares_fini(&spares);
    alarms_free(alarms);
    event_base_free(base);
    return 0;
}

static void skip_under_a_memory_limit(void) {
    struct rlimit space, data;
    assert_int_equal(getrlimit(RLIMIT_AS, &space) | getrlimit(RLIMIT_DATA, &data), 0);
    if (space.rlim_cur != RLIM_INFINITY || data.rlim_cur != RLIM_INFINITY)
        skip();
}

static struct block *message_of_size(size_t size) {
    skip_under_a_memory_limit();
    struct block *block = spares_take(&spares, size);
    assert_non_null(block);
    assert_ptr_equal(block_resize(block, size), block);
    memset(block->at, 'x', size);
    return block;
}

/* Fresh pages hold zeros. */
static bool next_buffer_is_reused(size_t size) {
    struct block *block = spares_take(&spares, size);
    assert_non_null(block);
    bool is_reused = block->at[0] == 'x';
    block_release(block);
    return is_reused;
}

static void spares_await_idle(void) {
    while (spares.alarm.is_set)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
}

/* The loop can wake before the alarm is due. */
static void spares_await_period(void) {
    uint64_t number = spares.alarm.number;
    while (spares.alarm.is_set && spares.alarm.number == number)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
}

static void a_buffer_returns_with_the_last_release(void **state) {
    (void)state;
    struct block *message = message_of_size(SIZE);
    block_release(block_hold(message));
    assert_false(next_buffer_is_reused(SIZE));
    block_release(message);
    assert_true(next_buffer_is_reused(SIZE / 10));
    assert_true(next_buffer_is_reused(SIZE));
}

static void buffers_are_limited_in_size_and_number(void **state) {
    struct block *messages[SPARES_COUNT];
    (void)state;
    block_release(message_of_size(SIZE));
    assert_null(spares_take(&spares, SPARE_MAX_BYTES + 1));
    for (size_t i = 0; i < SPARES_COUNT; i++)
        messages[i] = message_of_size(SPARE_MAX_BYTES);
    assert_null(spares_take(&spares, SIZE));
    for (size_t i = 0; i < SPARES_COUNT; i++)
        block_release(messages[i]);
}

static void a_message_can_outgrow_its_buffer(void **state) {
    (void)state;
    struct block *message = block_resize(message_of_size(SIZE), SPARE_MAX_BYTES + 1);
    assert_non_null(message);
    message->at[SPARE_MAX_BYTES] = 'y';
    assert_int_equal(message->at[SIZE - 1], 'x');
    assert_true(next_buffer_is_reused(SIZE));
    block_release(message);
}

static void an_idle_node_keeps_only_the_buffers_in_use(void **state) {
    (void)state;
    struct block *message = message_of_size(SIZE);
    block_release(message_of_size(SIZE));
    spares_await_idle();
    assert_false(next_buffer_is_reused(SIZE));
    assert_int_equal(message->at[SIZE - 1], 'x');
    block_release(message);
    spares_await_idle();
    assert_false(next_buffer_is_reused(SIZE));
}

static void a_trickle_keeps_only_one_buffer(void **state) {
    (void)state;
    struct block *message = message_of_size(SIZE);
    block_release(message_of_size(SIZE));
    for (int period = 0; period < 3; period++) {
        block_release(message);
        spares_await_period();
        message = message_of_size(SIZE);
    }
    assert_false(next_buffer_is_reused(SIZE));
    block_release(message);
}

static void small_messages_do_not_keep_a_large_buffer(void **state) {
    (void)state;
    block_release(message_of_size(SPARE_MAX_BYTES));
    for (int period = 0; period < 2; period++) {
        block_release(message_of_size(SIZE));
        spares_await_period();
    }
    assert_false(next_buffer_is_reused(SPARE_MAX_BYTES));
}

static void a_waiting_message_keeps_only_its_own_pages(void **state) {
    (void)state;
    block_release(message_of_size(SPARE_MAX_BYTES));
    struct block *message = message_of_size(SIZE);
    spares_await_idle();
    assert_int_equal(message->at[SIZE - 1], 'x');
    block_release(message);
    assert_false(next_buffer_is_reused(SPARE_MAX_BYTES));
}

static void a_waiting_message_returns_what_its_estimate_added(void **state) {
    (void)state;
    struct block *message = block_resize(message_of_size(SPARE_MAX_BYTES), SIZE);
    spares_await_idle();
    block_release(message);
    assert_false(next_buffer_is_reused(SPARE_MAX_BYTES));
}

static void a_low_estimate_costs_fresh_pages_only_once(void **state) {
    (void)state;
    struct block *message = block_resize(message_of_size(SIZE), SPARE_MAX_BYTES);
    assert_non_null(message);
    assert_int_equal(message->at[SIZE - 1], 'x');
    block_release(message);
    assert_true(next_buffer_is_reused(SPARE_MAX_BYTES));
}

static void a_stalled_message_can_grow_again(void **state) {
    (void)state;
    block_release(message_of_size(SPARE_MAX_BYTES));
    struct block *message = message_of_size(SIZE);
    spares_await_idle();
    message = block_resize(message, SPARE_MAX_BYTES);
    assert_non_null(message);
    message->at[SPARE_MAX_BYTES - 1] = 'y';
    assert_int_equal(message->at[SIZE - 1], 'x');
    block_release(message);
}

static void steady_messages_keep_their_buffer(void **state) {
    (void)state;
    for (int period = 0; period < 3; period++) {
        block_release(message_of_size(SPARE_MAX_BYTES));
        block_release(message_of_size(SIZE));
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
        assert_true(next_buffer_is_reused(SPARE_MAX_BYTES));
    }
}

static void locked_memory_is_left_to_malloc(void **state) {
    (void)state;
    if (mlockall(MCL_FUTURE) != 0)
        skip();
    struct block *block = spares_take(&spares, SIZE);
    bool is_locked = block && msync(block, SIZE, MS_ASYNC | MS_INVALIDATE) != 0; /* the sanitizers ignore mlockall */
    assert_int_equal(munlockall(), 0);
    if (block)
        block_release(block);
    assert_false(is_locked);
}

static void a_limited_address_space_is_left_to_malloc(void **state) {
    struct rlimit before, limited;
    (void)state;
    skip_under_a_memory_limit();
    assert_int_equal(getrlimit(RLIMIT_AS, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_AS, &(struct rlimit){RLIM_INFINITY / 2, before.rlim_max}), 0);
    assert_int_equal(getrlimit(RLIMIT_AS, &limited), 0);
    if (limited.rlim_cur == RLIM_INFINITY) /* qemu ignores this limit */
        skip();
    struct block *block = spares_take(&spares, SIZE);
    assert_int_equal(setrlimit(RLIMIT_AS, &before), 0);
    assert_null(block);
}

static void a_message_outlives_its_node(void **state) {
    (void)state;
    struct block *message = message_of_size(SIZE);
    spares_fini(&spares);
    assert_int_equal(message->at[SIZE - 1], 'x');
    block_release(message);
    assert_null(spares_take(&spares, SIZE));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, spares_set_up, spares_tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_buffer_returns_with_the_last_release),
        TEST(buffers_are_limited_in_size_and_number),
        TEST(a_message_can_outgrow_its_buffer),
        TEST(an_idle_node_keeps_only_the_buffers_in_use),
        TEST(a_trickle_keeps_only_one_buffer),
        TEST(small_messages_do_not_keep_a_large_buffer),
        TEST(a_waiting_message_keeps_only_its_own_pages),
        TEST(a_waiting_message_returns_what_its_estimate_added),
        TEST(a_low_estimate_costs_fresh_pages_only_once),
        TEST(a_stalled_message_can_grow_again),
        TEST(steady_messages_keep_their_buffer),
        TEST(locked_memory_is_left_to_malloc),
        TEST(a_limited_address_space_is_left_to_malloc),
        TEST(a_message_outlives_its_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
