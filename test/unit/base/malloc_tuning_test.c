/* Memory that large messages used is kept for the next ones, and returned to the system when none arrives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/bytes.h"
#include "base/malloc_tuning.h"
#include "base/platform.h"
#include "support/between.h"

/* LARGE is half of the largest block that glibc keeps. */
enum { MIB = 1024 * 1024, LARGE = 2 * sizeof(long) * MIB, REST_MS = 20 };

/* Sanitizers and other C libraries have a different malloc, so the effect cannot be measured there. */
#ifdef TEST_SANITIZED
static const bool can_be_told = false;
#else
#define can_be_told (platform_heap().areas > 0)
#endif

static struct event_base *base;
static struct alarms *alarms;
static struct malloc_tuning tuning;

static int begin(void **state) {
    (void)state;
    base = event_base_new();
    alarms = base ? alarms_new(base) : NULL;
    malloc_tuning_init(&tuning, alarms, MIB, 4 * LARGE, REST_MS);
    return alarms ? 0 : -1;
}

static int end(void **state) {
    (void)state;
    malloc_tuning_fini(&tuning);
    alarms_free(alarms);
    event_base_free(base);
    return 0;
}

static long faults(void) {
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_minflt;
}

/* Allocates and frees a message of this size, and returns the page faults that it caused. A small allocation stays in the heap after it. */
static long use(size_t size, void **small) {
    long before = faults();
    struct block *block = block_new(size);
    assert_non_null(block);
    memset(block->at, 'x', size);
    if (!*small)
        *small = malloc(1000);
    malloc_tuning_note(&tuning, size);
    block_release(block);
    return faults() - before;
}

static void what_large_messages_used_is_kept_until_none_comes(void **state) {
    uint64_t idle = platform_resident_bytes();
    void *small = NULL;
    (void)state;
    if (!can_be_told)
        skip();
    use(LARGE, &small);
    use(LARGE, &small);
    assert_true(platform_resident_bytes() > idle + LARGE / 2);
    assert_between(use(LARGE, &small), 0, 50);
    while (tuning.alarm.is_set)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
    assert_true(platform_resident_bytes() < idle + 2 * MIB);
    free(small);
}

/* A program whose next large message may arrive after a pause of any length. */
static void as_much_as_was_asked_for_is_kept_for_ever(void **state) {
    void *none = &tuning; /* not NULL, so use() makes no small allocation */
    (void)state;
    if (!can_be_told)
        skip();
    malloc_tuning_fini(&tuning);
    malloc_tuning_init(&tuning, alarms, LARGE + MIB, 4 * LARGE, REST_MS);
    use(LARGE, &none);
    use(LARGE, &none);
    while (tuning.alarm.is_set)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
    assert_between(use(LARGE, &none), 0, 50);
}

static void it_is_asked_for_by_much_alone(void **state) {
    (void)state;
    malloc_tuning_note(&tuning, MALLOC_TUNING_NOTED - 1);
    assert_false(tuning.alarm.is_set);
    malloc_tuning_note(&tuning, MALLOC_TUNING_NOTED);
    assert_true(tuning.alarm.is_set);
}

static void a_program_with_a_malloc_of_its_own_is_left_alone(void **state) {
    struct malloc_tuning none = {0};
    (void)state;
    malloc_tuning_note(&none, LARGE);
    assert_false(none.alarm.is_set);
    malloc_tuning_fini(&none);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(what_large_messages_used_is_kept_until_none_comes),
        TEST(as_much_as_was_asked_for_is_kept_for_ever),
        TEST(it_is_asked_for_by_much_alone),
        TEST(a_program_with_a_malloc_of_its_own_is_left_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
