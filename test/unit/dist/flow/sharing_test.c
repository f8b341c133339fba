/* When large messages go whole, with a clock of the test's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dist/flow/sharing.h"

enum { MIB = 1024 * 1024, SMALL = 100 };

static const hm_pid one = {.id = 1}, other = {.id = 2};

static struct mono at_ms(int64_t ms) {
    return (struct mono){(1000 + ms) * 1000000};
}

/* A fast peer, for which a large message of `one' waits. */
static struct sharing busy_with_one(void) {
    struct sharing sharing = {0};
    for (int i = 0; i < 16; i++)
        sharing_wrote(&sharing, MIB, at_ms(0));
    sharing_queued(&sharing, one, MIB, 0);
    assert_int_equal(sharing_whole_bytes(&sharing, at_ms(0)), SHARING_WHOLE_BYTES);
    return sharing;
}

static void a_slow_tunnel_never_gets_large_frames(void **state) {
    (void)state;
    struct sharing sharing = {0};
    sharing_wrote(&sharing, (size_t)8 * MIB, at_ms(0)); /* its buffers */
    for (int ms = 20; ms < 60000; ms += 20) {
        sharing_wrote(&sharing, MIB, at_ms(ms));
        assert_int_equal(sharing_whole_bytes(&sharing, at_ms(ms)), 0);
    }
}

static void who_had_to_wait_is_let_by_for_a_while(void **state) {
    (void)state;
    struct sharing sharing = busy_with_one();
    sharing_queued(&sharing, other, SMALL, MIB);
    assert_int_equal(sharing_whole_bytes(&sharing, at_ms(0)), 0);
    sharing_queued(&sharing, other, SMALL, MIB);
    assert_true(sharing_is_shared(&sharing, at_ms(100)));
    assert_true(sharing_is_shared(&sharing, at_ms(99 + SHARING_HOLD_MS)));
    assert_int_equal(sharing_whole_bytes(&sharing, at_ms(100 + SHARING_HOLD_MS)), SHARING_WHOLE_BYTES);
}

static void a_large_message_is_small_behind_a_huge_one(void **state) {
    (void)state;
    struct sharing sharing = busy_with_one();
    sharing_queued(&sharing, one, SHARING_WHOLE_BYTES, MIB);
    sharing_queued(&sharing, other, MIB, SHARING_WHOLE_BYTES);
    assert_true(sharing_is_shared(&sharing, at_ms(0)));
}

static void fragments_would_not_help_these(void **state) {
    (void)state;
    struct sharing sharing = busy_with_one();
    sharing_queued(&sharing, one, SMALL, MIB); /* keeps its order */
    sharing_queued(&sharing, other, SMALL, 0); /* waits for nothing */
    sharing_queued(&sharing, other, 0, MIB);   /* the spawn reply before a large result */
    sharing_queued(&sharing, other, MIB, MIB); /* its equal */
    assert_false(sharing_is_shared(&sharing, at_ms(0)));
}

static void what_is_in_the_sockets_is_waited_for_too(void **state) {
    (void)state;
    struct sharing sharing = busy_with_one();
    sharing_unread(&sharing, MIB);
    assert_false(sharing_is_shared(&sharing, at_ms(0))); /* by nobody */
    sharing_queued(&sharing, other, SMALL, 0);
    sharing_unread(&sharing, MIB);
    assert_true(sharing_is_shared(&sharing, at_ms(0)));
}

/* Each look at what is unread costs two system calls. */
static void calls_after_a_large_message_are_looked_at_once(void **state) {
    (void)state;
    struct sharing sharing = busy_with_one();
    sharing_queued(&sharing, other, SMALL, 0);
    assert_true(sharing.has_small);
    sharing_unread(&sharing, 0);
    sharing_before_write(&sharing, false, at_ms(0));
    sharing_queued(&sharing, other, SMALL, 0);
    assert_false(sharing.has_small);
}

static void a_stream_of_small_messages_is_met_by_others_only(void **state) {
    (void)state;
    struct sharing sharing = {0};
    sharing_streams(&sharing, one);
    sharing_queued(&sharing, one, SMALL, MIB);
    assert_false(sharing_is_shared(&sharing, at_ms(0)));
    sharing_queued(&sharing, other, SMALL, MIB);
    assert_true(sharing_is_shared(&sharing, at_ms(0)));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_tunnel_never_gets_large_frames),
        cmocka_unit_test(who_had_to_wait_is_let_by_for_a_while),
        cmocka_unit_test(a_large_message_is_small_behind_a_huge_one),
        cmocka_unit_test(fragments_would_not_help_these),
        cmocka_unit_test(what_is_in_the_sockets_is_waited_for_too),
        cmocka_unit_test(calls_after_a_large_message_are_looked_at_once),
        cmocka_unit_test(a_stream_of_small_messages_is_met_by_others_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
