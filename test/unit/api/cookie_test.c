/* Finding the cookie file, and converting a typed cookie to the bytes that a BEAM uses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <hermod/error.h>

#include "api/cookie.h"

static void a_letter_is_a_byte_where_texts_are_utf8(void **state) {
    char cookie[8];
    (void)state;
    setenv("LC_ALL", "C.UTF-8", 1);
    assert_int_equal(cookie_take("grüße", cookie, sizeof cookie), HM_OK);
    assert_string_equal(cookie, "gr\xfc\xdf" "e");
    assert_int_equal(cookie_take("gr\xfc\xdf" "e", cookie, sizeof cookie), HM_OK); /* ISO 8859-1, as in an old file */
    assert_string_equal(cookie, "gr\xfc\xdf" "e");
    assert_int_equal(cookie_take("żółć", cookie, sizeof cookie), HM_EINVAL);
    assert_int_equal(cookie_take("üüüüüüü", cookie, sizeof cookie), HM_OK);
    assert_int_equal(cookie_take("üüüüüüüü", cookie, sizeof cookie), HM_ELIMIT);
    setenv("LC_ALL", "C", 1);
    assert_int_equal(cookie_take("grüße", cookie, sizeof cookie), HM_OK);
    assert_string_equal(cookie, "grüße");
}

static void touch(const char *folder, const char *file) {
    char path[256];
    snprintf(path, sizeof path, "%s%s", folder, file);
    FILE *made = fopen(path, "w");
    assert_non_null(made);
    fclose(made);
}

static void expect_path(const char *home, const char *config, const char *folder, const char *file) {
    char path[256], wanted[256];
    snprintf(wanted, sizeof wanted, "%s%s", folder, file);
    assert_true(cookie_find(home, config, path, sizeof path));
    assert_string_equal(path, wanted);
}

static void the_home_directory_comes_first(void **state) {
    char home[] = "/tmp/cookie_testXXXXXX", config[64], short_path[8];
    (void)state;
    assert_non_null(mkdtemp(home));
    snprintf(config, sizeof config, "%s/.config", home);
    assert_int_equal(mkdir(config, 0700), 0);
    expect_path(home, NULL, home, "/.erlang.cookie"); /* the path at which to create it */
    snprintf(config, sizeof config, "%s/.config/erlang", home);
    assert_int_equal(mkdir(config, 0700), 0);
    touch(config, "/.erlang.cookie");
    expect_path(home, "", home, "/.config/erlang/.erlang.cookie");
    expect_path(home, "/nowhere", home, "/.erlang.cookie");
    touch(home, "/.erlang.cookie");
    expect_path(home, NULL, home, "/.erlang.cookie");
    assert_false(cookie_find(home, NULL, short_path, sizeof short_path));
    char command[128];
    snprintf(command, sizeof command, "rm -r %s", home);
    assert_int_equal(system(command), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_letter_is_a_byte_where_texts_are_utf8),
        cmocka_unit_test(the_home_directory_comes_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
