#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <md5.h>

#include "base/lazy.h"

int hermod_missing(void);

#define PRESENT(entry) entry(start, MD5Init)
#define MISSING(entry) entry(missing, hermod_missing)

static struct {
    PRESENT(LAZY_FIELD)
    MISSING(LAZY_FIELD)
} library;

LAZY_LIBRARY(absent, PRESENT, .name = "hermod_absent", .version = "7", .other_version = "8", .package = "its-package");
LAZY_LIBRARY(incomplete, MISSING, .name = "md", .version = "77", .other_version = "0", .package = "libmd0");
LAZY_LIBRARY(second, PRESENT, .name = "md", .version = "77", .other_version = "0", .package = "libmd0");

static void a_failure_names_each_file(void **state) {
    char why[512];
    assert_false(lazy_load(&absent, NULL, 0));
    assert_false(lazy_load(&absent, why, sizeof why));
    assert_non_null(strstr(why, "its-package"));
    assert_non_null(strstr(why, ".7"));
    assert_non_null(strstr(why, ".8"));
}

static void a_failure_names_the_missing_function(void **state) {
    char why[512];
    assert_false(lazy_load(&incomplete, why, sizeof why));
    assert_non_null(strstr(why, "hermod_missing"));
    assert_null(strstr(why, "77"));
}

static void the_other_version_serves_too(void **state) {
    assert_true(lazy_load(&second, NULL, 0));
    assert_non_null(library.start);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failure_names_each_file),
        cmocka_unit_test(a_failure_names_the_missing_function),
        cmocka_unit_test(the_other_version_serves_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
