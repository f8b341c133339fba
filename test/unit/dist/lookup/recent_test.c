#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dist/lookup/recent.h"
#include "dist/lookup/resolve.h"

static struct mono at_ms(int64_t ms) {
    return mono_after_ms((struct mono){0}, ms);
}

static void each_host_keeps_its_answer_until_it_expires(void **state) {
    struct recent recent = {0};
    struct addresses found;
    recent_add(&recent, "app", &(struct addresses){.count = 2}, at_ms(0));
    recent_add(&recent, "gone", &(struct addresses){0}, at_ms(10));
    recent_allow_reuse(&recent, at_ms(20));
    assert_true(recent_find(&recent, "app", &found, at_ms(RECENT_MS - 1)));
    assert_int_equal(found.count, 2);
    assert_true(recent_find(&recent, "gone", &found, at_ms(RECENT_MS)));
    assert_int_equal(found.count, 0);
    assert_false(recent_find(&recent, "app", &found, at_ms(RECENT_MS)));
    assert_false(recent_find(&recent, "other", &found, at_ms(20)));
    recent_fini(&recent);
}

static void answers_are_reused_only_while_that_is_allowed(void **state) {
    struct recent recent = {0};
    struct addresses found = {0};
    recent_add(&recent, "app", &found, at_ms(0));
    assert_false(recent_find(&recent, "app", &found, at_ms(0)));
    recent_allow_reuse(&recent, at_ms(0));
    recent_add(&recent, "app", &found, at_ms(RECENT_MS));
    assert_false(recent_find(&recent, "app", &found, at_ms(RECENT_MS)));
    recent_fini(&recent);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_host_keeps_its_answer_until_it_expires),
        cmocka_unit_test(answers_are_reused_only_while_that_is_allowed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
