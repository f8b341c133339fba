/* The settings of a private child do not depend on the daemon settings in its parent's environment. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <hermod/error.h>

#include "cli/daemon/child.h"
#include "services/services.h"

static char why[WHY_BYTES];

static void give(struct settings *settings, const char *name, const char *value) {
    assert_int_equal(option_set(settings, option_find(name, strlen(name)), value, SOURCE_ARGUMENT, name, why, sizeof why), 0);
}

static bool is_without(const struct settings *settings, const char *service) {
    for (size_t i = 0; i < settings->without.count; i++)
        if (strcmp(settings->without.items[i], service) == 0)
            return true;
    return false;
}

static void is_private(void **state) {
    struct settings s;
    assert_int_equal(settings_init(&s), 0);
    give(&s, "cookie", "secret");
    assert_int_equal(child_settings(&s, why, sizeof why), 0);
    assert_int_equal(settings_check(&s, why, sizeof why), 0);
    assert_string_equal(s.sname, "native@localhost");
    assert_string_equal(s.node.listen, "127.0.0.1");
    assert_true(s.node.hidden && s.node.no_epmd && !s.connect_all && !s.eval);
    assert_int_equal(s.port.first, 0);
    for (const char *const *service = services_names(); *service; service++)
        assert_true(is_without(&s, *service));
    settings_fini(&s);
}

static void the_command_line_counts(void **state) {
    struct settings s;
    assert_int_equal(settings_init(&s), 0);
    give(&s, "cookie", "secret");
    give(&s, "name", "a@b.c");
    give(&s, "eval", "true");
    give(&s, "max-frame", "1M");
    give(&s, "without", "pg");
    assert_int_equal(child_settings(&s, why, sizeof why), 0);
    assert_int_equal(settings_check(&s, why, sizeof why), 0);
    assert_null(s.sname);
    assert_string_equal(s.name, "a@b.c");
    assert_true(s.eval);
    assert_int_equal(s.node.max_frame, 1 << 20);
    assert_true(is_without(&s, "pg") && is_without(&s, "pubsub"));
    settings_fini(&s);
}

static void the_environment_gives_a_cookie_only(void **state) {
    struct settings s;
    assert_int_equal(settings_init(&s), 0);
    assert_int_equal(child_settings(&s, why, sizeof why), HM_EINVAL);
    assert_non_null(strstr(why, "$HERMOD_COOKIE"));
    setenv("HERMOD_COOKIE", "secret", 1);
    setenv("HERMOD_SNAME", "daemon", 1);
    setenv("HERMOD_CONFIG", "/etc/hermod.conf", 1);
    setenv("ERL_EPMD_PORT", "1", 1);
    assert_int_equal(settings_read_environment(&s, IN_START, child_getenv, why, sizeof why), 0);
    assert_string_equal(s.cookie, "secret");
    assert_null(s.sname);
    assert_null(s.config);
    assert_int_equal(s.node.epmd_port, 4369);
    settings_fini(&s);
}

/* A leftover variable does not turn a daemon into a child. */
static void only_the_command_line_makes_a_child(void **state) {
    struct settings s;
    assert_int_equal(settings_init(&s), 0);
    setenv("HERMOD_CHILD", "true", 1);
    assert_int_equal(settings_read_environment(&s, IN_START, getenv, why, sizeof why), 0);
    assert_false(s.child);
    settings_fini(&s);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(is_private),
        cmocka_unit_test(the_command_line_counts),
        cmocka_unit_test(the_environment_gives_a_cookie_only),
        cmocka_unit_test(only_the_command_line_makes_a_child),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
