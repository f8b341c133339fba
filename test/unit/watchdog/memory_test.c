/* The worker is this process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "watchdog/memory.h"

enum { MIB = 1 << 20, MODEL_BYTES = 32 * MIB, PAGE_BYTES = 4096 };

static volatile char models[2][MODEL_BYTES];

static void touch_pages(volatile char *model) {
    for (size_t i = 0; i < MODEL_BYTES; i += PAGE_BYTES)
        model[i] = 1;
}

static void growth_beyond_the_limit_is_noticed(void **state) {
    struct memory_watch watch = {.limit_bytes = INT64_MAX};
    if (access("/proc/self/status", R_OK) != 0)
        skip();
    touch_pages(models[0]);
    assert_true(memory_watch_tick(&watch, getpid(), 0) > 0);
    watch.limit_bytes = watch.worker_bytes + MODEL_BYTES / 2;
    assert_true(memory_watch_tick(&watch, getpid(), 1000) > 0);
    touch_pages(models[1]);
    assert_true(memory_watch_tick(&watch, getpid(), 2000) == MEMORY_EXCEEDED);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(growth_beyond_the_limit_is_noticed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
