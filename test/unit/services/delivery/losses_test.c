#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "services/delivery/losses.h"

static void lose(struct loss_pool *pool, struct losses *losses, uint32_t first, uint32_t end) {
    for (uint32_t topic = first; topic < end; topic++)
        losses_add_term(pool, losses, (hm_term){(const unsigned char *)&topic, sizeof topic}, 1);
}

static void expect(struct loss_pool *pool, struct losses *losses, uint32_t first, uint32_t end, uint64_t wanted) {
    for (uint32_t topic = first; topic < end; topic++) {
        hm_term term;
        uint64_t count;
        assert_true(losses_first(losses, &term, &count));
        assert_memory_equal(term.bytes, &topic, sizeof topic);
        assert_int_equal(count, wanted);
        losses_remove_first(pool, losses);
    }
}

static void a_reported_topic_is_counted_afresh(void **state) {
    struct loss_memory memory = {.limit = 1 << 20};
    struct loss_pool pool = {.memory = &memory};
    struct losses losses = {0};
    (void)state;
    lose(&pool, &losses, 0, 3000);
    expect(&pool, &losses, 0, 1000, 1);
    lose(&pool, &losses, 0, 3000);
    expect(&pool, &losses, 1000, 3000, 2);
    expect(&pool, &losses, 0, 1000, 1);
    assert_int_equal(memory.bytes, 0);
}

static void one_node_leaves_memory_for_the_others(void **state) {
    struct loss_memory memory = {.limit = 1 << 20};
    struct loss_pool frozen = {.memory = &memory}, healthy = {.memory = &memory};
    static struct losses many[20000], few;
    (void)state;
    for (uint32_t i = 0; i < 20000; i++)
        lose(&frozen, &many[i], i, i + 1);
    lose(&healthy, &few, 0, 500);
    assert_true(memory.bytes <= memory.limit);
    expect(&healthy, &few, 0, 500, 1);
    for (uint32_t i = 0; i < 20000; i++)
        losses_clear(&frozen, &many[i]);
    assert_int_equal(memory.bytes, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reported_topic_is_counted_afresh),
        cmocka_unit_test(one_node_leaves_memory_for_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
