#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/lazy.h"

static void a_failure_names_each_file(void **state) {
    struct lazy_error error = {0};
    char why[512];
    (void)state;
    assert_null(lazy_open("hermod_first", "1", &error));
    assert_null(lazy_open("hermod_second", "0", &error));
    assert_false(lazy_finish(NULL, false, &error));
    lazy_explain(&error, "library", "package", why, sizeof why);
    assert_non_null(strstr(why, "libhermod_first"));
    assert_non_null(strstr(why, "libhermod_second"));
}

static void a_failure_names_the_missing_function(void **state) {
    struct lazy_error error = {0};
    void (*function)(void) = NULL;
    (void)state;
    assert_null(lazy_open("hermod_first", "1", &error));
    void *handle = lazy_open("jansson", "4", &error);
    assert_non_null(handle);
    assert_false(lazy_finish(handle, lazy_look_up(handle, "json_missing", (void *)&function), &error));
    assert_non_null(strstr(error.text, "json_missing"));
    assert_null(strstr(error.text, "hermod_first"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failure_names_each_file),
        cmocka_unit_test(a_failure_names_the_missing_function),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
