/* The worker is this process, and its cgroup is a folder of plain files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "watchdog/memory.h"

enum { MIB = 1 << 20, MODEL_BYTES = 32 * MIB, PAGE_BYTES = 4096 };

static char folder[] = "/tmp/hermod-cgroup-XXXXXX";
static volatile char models[2][MODEL_BYTES];

static bool write_mib(const char *name, int mib) {
    FILE *file = fopen(name, "w");
    if (!file)
        return false;
    fprintf(file, "%d\n", mib * MIB);
    return fclose(file) == 0;
}

/* Less than the reserve is free, so a worker may grow by 8 MiB. */
static int set_up(void **state) {
    if (!mkdtemp(folder) || chdir(folder) != 0)
        return -1;
    return write_mib("memory.max", 1000) && write_mib("memory.current", 972) ? 0 : -1;
}

static int tear_down(void **state) {
    return unlink("memory.max") == 0 && unlink("memory.current") == 0 ? rmdir(folder) : -1;
}

static void touch_pages(volatile char *model) {
    for (size_t i = 0; i < MODEL_BYTES; i += PAGE_BYTES)
        model[i] = 1;
}

static void what_a_fork_inherits_is_not_growth(void **state) {
    struct memory_watch watch = {.cgroups = {{.folder = folder}}, .cgroup_count = 1};
    if (access("/proc/self/status", R_OK) != 0)
        skip();
    touch_pages(models[0]);
    assert_true(memory_watch_tick(&watch, getpid(), 0) > 0);
    assert_true(memory_watch_tick(&watch, getpid(), 1000) > 0);
    touch_pages(models[1]);
    assert_true(memory_watch_tick(&watch, getpid(), 2000) == MEMORY_EXCEEDED);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_a_fork_inherits_is_not_growth, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
