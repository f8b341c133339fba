#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "otp/pg/bag.h"

enum { MOST = 3000, STEPS = 60000 };

/* A reference model of the bag: a plain array. */
struct model {
    struct pg_member members[MOST];
    uint32_t count;
};

static bool model_take(struct model *model, struct pg_member member) {
    for (uint32_t i = model->count; i-- > 0;) {
        if (pg_member_equal(model->members[i], member)) {
            memmove(model->members + i, model->members + i + 1, (model->count - i - 1) * sizeof member);
            model->count--;
            return true;
        }
    }
    return false;
}

static void compare(struct bag *bag, const struct model *model) {
    uint32_t at = 0;
    assert_int_equal(bag->count, model->count);
    for (uint32_t i = 0; i < bag->end; i++)
        if (!bag_is_hole(bag->members[i]))
            assert_true(pg_member_equal(bag->members[i], model->members[at++]));
    assert_int_equal(at, model->count);
}

/* The bag grows and shrinks several times. There are few distinct members, so many occur more than once. */
static void behaves_as_an_array(void **state) {
    (void)state;
    struct model *model = calloc(1, sizeof *model);
    struct bag bag = {0};
    unsigned seed = 7;
    assert_non_null(model);
    for (int i = 0; i < STEPS; i++) {
        struct pg_member member = {1 + (uint32_t)rand_r(&seed) % 900, (uint32_t)i % 2, 3};
        bool grows = i / 6000 % 2 == 0 ? rand_r(&seed) % 4 != 0 : rand_r(&seed) % 4 == 0;
        if (grows && model->count < MOST) {
            assert_true(bag_reserve(&bag, 1));
            bag_add(&bag, &member, 1);
            model->members[model->count++] = member;
        } else {
            if (model->count && i % 3)
                member = model->members[(uint32_t)rand_r(&seed) % model->count];
            assert_int_equal(bag_take(&bag, member), model_take(model, member));
        }
        if (i % 500 == 0)
            compare(&bag, model);
    }
    compare(&bag, model);
    struct pg_member *all = bag_all(&bag);
    assert_int_equal(bag.end, bag.count);
    assert_memory_equal(all, model->members, bag.count * sizeof *all);
    bag_fini(&bag);
    free(model);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(behaves_as_an_array),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
