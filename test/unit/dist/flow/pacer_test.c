/* When bulk data gives way to other traffic. The test controls the clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dist/flow/pacer.h"

enum { KIB = 1024, MIB = 1024 * KIB, SMALL = 100, MS = 1000 * 1000 };

static const hm_pid one = {.id = 1}, other = {.id = 2};

static struct mono at_ms(int64_t ms) {
    return (struct mono){(1000 + ms) * MS};
}

static struct pacer with_large_message(void) {
    struct pacer pacer = {0};
    pacer_queued(&pacer, one, MIB, 0);
    assert_false(pacer_begin_write(&pacer, true, at_ms(0)));
    return pacer;
}

static struct pacer shared(void) {
    struct pacer pacer = with_large_message();
    pacer_queued(&pacer, other, SMALL, MIB);
    assert_true(pacer_begin_write(&pacer, true, at_ms(0)));
    return pacer;
}

static void a_connection_is_shared_for_a_while(void **state) {
    (void)state;
    struct pacer pacer = shared();
    assert_true(pacer_begin_write(&pacer, true, at_ms(PACER_HOLD_MS - 1)));
    assert_false(pacer_begin_write(&pacer, true, at_ms(PACER_HOLD_MS)));
    assert_false(pacer_wants_look(&pacer, at_ms(PACER_HOLD_MS)));
}

static void messages_that_gain_nothing_do_not_share_it(void **state) {
    (void)state;
    struct pacer pacer = with_large_message();
    pacer_queued(&pacer, one, SMALL, MIB);     /* the same sender: it cannot overtake */
    pacer_queued(&pacer, other, MIB / 2, MIB); /* another sender, but also large */
    assert_false(pacer_begin_write(&pacer, true, at_ms(0)));
    pacer_queued(&pacer, one, SMALL, 0); /* nothing is queued ahead of it */
    assert_false(pacer_begin_write(&pacer, true, at_ms(0)));
}

static void bytes_in_the_peers_socket_count(void **state) {
    (void)state;
    struct pacer pacer = {0};
    pacer_streams(&pacer, one);
    pacer_queued(&pacer, other, SMALL, 0);
    assert_true(pacer_wants_look(&pacer, at_ms(0)));
    assert_false(pacer_look(&pacer, MIB, false, at_ms(0)));
    assert_true(pacer_begin_write(&pacer, true, at_ms(0)));
}

static void a_batch_goes_when_the_last_one_is_nearly_read(void **state) {
    (void)state;
    struct pacer pacer = shared();
    assert_true(pacer_look(&pacer, 0, false, at_ms(0)));
    pacer_wrote(&pacer, PACER_BATCH, 0);
    assert_false(pacer_wants_look(&pacer, at_ms(0)));
    assert_true(pacer_wants_look(&pacer, at_ms(1)));
    assert_false(pacer_look(&pacer, PACER_BATCH, false, at_ms(1)));
    assert_true(pacer_look(&pacer, PACER_BATCH / 2, false, at_ms(2)));
}

static void a_stalled_peer_is_looked_at_once_a_millisecond(void **state) {
    (void)state;
    struct pacer pacer = shared();
    for (int i = 0; i < 100; i++)
        assert_false(pacer_look(&pacer, PACER_BATCH, false, pacer.due));
    assert_int_equal(pacer.due.ns - pacer.looked.ns, MS);
}

static void small_messages_are_more_work_than_their_bytes(void **state) {
    (void)state;
    struct pacer pacer = shared();
    size_t count = 0;
    for (pacer_wrote(&pacer, 0, PACER_BATCH); pacer.allowance > 0; count++)
        pacer_spend(&pacer, SMALL);
    assert_int_equal(count, PACER_BATCH / (SMALL + PACER_MESSAGE_WORK) + 1);
    pacer_wrote(&pacer, count * SMALL, 0);
    assert_false(pacer_look(&pacer, count * SMALL, true, at_ms(1)));
    assert_true(pacer_look(&pacer, count * SMALL, false, at_ms(1)));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_is_shared_for_a_while),
        cmocka_unit_test(messages_that_gain_nothing_do_not_share_it),
        cmocka_unit_test(bytes_in_the_peers_socket_count),
        cmocka_unit_test(a_batch_goes_when_the_last_one_is_nearly_read),
        cmocka_unit_test(a_stalled_peer_is_looked_at_once_a_millisecond),
        cmocka_unit_test(small_messages_are_more_work_than_their_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
