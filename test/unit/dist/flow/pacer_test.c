#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "dist/flow/pacer.h"

enum { LATE_NS = 20 * 1000 };

/* A peer that reads so many bytes in a nanosecond. */
struct peer {
    double rate, unread, idle_ns;
    size_t most;
    int64_t now, begun;
    uint64_t sent;
    struct pacer pacer;
};

static void pass(struct peer *peer, int64_t ns) {
    double read = peer->rate * (double)ns;
    if (read > peer->unread && peer->rate > 0)
        peer->idle_ns += (read - peer->unread) / peer->rate;
    peer->unread = read > peer->unread ? 0 : peer->unread - read;
    peer->now += ns;
}

/* Sends all the time, for so long. */
static void run(struct peer *peer, int64_t ns) {
    peer->begun = peer->now;
    peer->sent = peer->most = 0;
    peer->idle_ns = 0;
    while (peer->now < peer->begun + ns) {
        if (pacer_look(&peer->pacer, (size_t)peer->unread, (struct mono){peer->now})) {
            peer->unread += PACER_HELPING;
            peer->sent += PACER_HELPING;
            pacer_wrote(&peer->pacer, PACER_HELPING);
        }
        if (peer->unread > (double)peer->most)
            peer->most = (size_t)peer->unread;
        int64_t wait = peer->pacer.due.ns - peer->now;
        pass(peer, (wait > 0 ? wait : 0) + LATE_NS);
    }
}

static struct peer peer_new(double rate) {
    struct peer peer = {.rate = rate, .now = 1000000000};
    pacer_init(&peer.pacer);
    return peer;
}

/* It has something to read for nearly all of the time, and never much. */
static void is_served(const struct peer *peer, int64_t ns) {
    assert_true(peer->idle_ns < 0.1 * (double)ns);
    assert_true(peer->most < 2 * PACER_HELPING);
}

static const int64_t second = 1000000000;

static void test_a_peer_is_served_as_fast_as_it_reads(void **state) {
    (void)state;
    const double rates[] = {0.15, 0.5, 1, 2, 3, 5};
    for (size_t i = 0; i < sizeof rates / sizeof *rates; i++) {
        struct peer peer = peer_new(rates[i]);
        run(&peer, second / 20);
        run(&peer, second);
        is_served(&peer, second);
    }
}

static void test_a_peer_that_becomes_slower_or_faster(void **state) {
    (void)state;
    struct peer peer = peer_new(2);
    const double rates[] = {0.5, 3, 1};
    for (size_t i = 0; i < sizeof rates / sizeof *rates; i++) {
        run(&peer, second / 10);
        peer.rate = rates[i];
        run(&peer, second / 10);
        run(&peer, second);
        is_served(&peer, second);
    }
}

static void test_a_peer_that_stops(void **state) {
    (void)state;
    struct peer peer = peer_new(2);
    run(&peer, second / 10);
    peer.rate = 0;
    run(&peer, second / 10);
    peer.rate = 2;
    run(&peer, second / 10);
    run(&peer, second);
    is_served(&peer, second);
}

/* The helping that goes behind an answer, so long after the last thing that happened. The peer has read all. */
static size_t answer(struct peer *peer, int64_t after_us) {
    peer->now += after_us * 1000;
    pacer_hear(&peer->pacer, (struct mono){peer->now});
    assert_true(pacer_is_due(&peer->pacer, (struct mono){peer->now}));
    size_t helping = pacer_look(&peer->pacer, 0, (struct mono){peer->now});
    pacer_wrote(&peer->pacer, helping);
    return helping;
}

static bool is_due_after(const struct peer *peer, int64_t us) {
    return pacer_is_due(&peer->pacer, (struct mono){peer->now + us * 1000});
}

static void test_a_talk_has_one_small_helping_behind_each_answer(void **state) {
    (void)state;
    struct peer peer = peer_new(2);
    assert_int_equal(answer(&peer, 0), PACER_HELPING);
    for (int i = 0; i < 100; i++) {
        assert_int_equal(answer(&peer, 150), PACER_TALK_HELPING);
        assert_false(is_due_after(&peer, 200));
        assert_true(is_due_after(&peer, 300));
    }
    assert_int_equal(pacer_piece(&peer.pacer), PACER_TALK_HELPING);
    run(&peer, second / 5); /* the caller has gone */
    assert_int_equal(pacer_piece(&peer.pacer), PACER_HELPING);
    run(&peer, second);
    is_served(&peer, second);
}

static void test_nothing_waits_for_a_call_now_and_then(void **state) {
    (void)state;
    struct peer peer = peer_new(2);
    for (int i = 0; i < 100; i++) {
        assert_int_equal(answer(&peer, 1000), PACER_HELPING);
        assert_true(is_due_after(&peer, 100));
    }
}

static void test_a_talk_does_not_fill_the_socket(void **state) {
    (void)state;
    struct peer peer = peer_new(2);
    for (int i = 0; i < 100; i++, peer.now += 10000) {
        pacer_hear(&peer.pacer, (struct mono){peer.now});
        assert_int_equal(pacer_look(&peer.pacer, (size_t)2 * PACER_HELPING, (struct mono){peer.now}), 0);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_peer_is_served_as_fast_as_it_reads),
        cmocka_unit_test(test_a_peer_that_becomes_slower_or_faster),
        cmocka_unit_test(test_a_peer_that_stops),
        cmocka_unit_test(test_a_talk_has_one_small_helping_behind_each_answer),
        cmocka_unit_test(test_nothing_waits_for_a_call_now_and_then),
        cmocka_unit_test(test_a_talk_does_not_fill_the_socket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
