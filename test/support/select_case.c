/* TEST_CASE selects the cases of a unit test by name. Every unit test links this file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

__attribute__((constructor)) static void select_case(void) {
    const char *pattern = getenv("TEST_CASE");
    if (pattern && *pattern)
        cmocka_set_test_filter(pattern);
}
