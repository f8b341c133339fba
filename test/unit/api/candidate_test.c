/* Nodes that somebody says are there: dialled while somebody says so, remembered only when it was true. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <hermod/hermod.h>
#include "support/between.h"

static struct event_base *base;

static hm_node *make_node(const char *name, uint16_t dial_port, uint32_t max_names) {
    struct hm_options options = HM_OPTIONS_INIT;
    char why[256] = "";
    hm_node *node = NULL;
    options.name = name;
    options.long_names = true;
    options.cookie = "c";
    options.no_epmd = true;
    options.listen = "127.0.0.1";
    options.dial_port = dial_port;
    options.no_listen = dial_port != 0;
    options.port_first = 20000;
    options.port_last = 60000;
    options.max_names = max_names;
    if (hm_node_new(base, &options, &node, why, sizeof why))
        fail_msg("%s", why);
    return node;
}

static void on_ready(void *arg, int error, const char *text) {
    (void)text;
    assert_int_equal(error, HM_OK);
    *(bool *)arg = true;
}

static void start_node(hm_node *node) {
    bool ready = false;
    assert_int_equal(hm_node_start(node, on_ready, &ready), HM_OK);
    while (!ready)
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
}

static void count_node(void *arg, const hm_node_name *peer) {
    (void)peer;
    ++*(unsigned *)arg;
}

static unsigned connected(hm_node *node) {
    unsigned count = 0;
    hm_nodes(node, HM_NODES_CONNECTED, count_node, &count);
    return count;
}

static void run_until_connected(hm_node *node, unsigned count) {
    struct timeval limit = {20, 0};
    event_base_loopexit(base, &limit);
    while (connected(node) != count) {
        assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
        assert_false(event_base_got_exit(base));
    }
}

static void connected_while_it_is_said(void **state) {
    (void)state;
    base = event_base_new();
    hm_node *a = make_node("a@127.0.0.1", 0, 0);
    start_node(a);
    hm_node *b = make_node("b@127.0.0.1", hm_node_port(a), 0);
    start_node(b);
    assert_int_equal(hm_candidate_add(b, "a@127.0.0.1"), HM_OK);
    assert_int_equal(hm_candidate_add(b, "a@127.0.0.1"), HM_OK);
    run_until_connected(b, 1);
    /* dialled again when it went, as long as it is said to be there */
    assert_true(hm_disconnect(a, hm_node_find(a, "b@127.0.0.1")));
    run_until_connected(b, 0);
    run_until_connected(b, 1);
    hm_candidate_remove(b, "a@127.0.0.1");
    hm_candidate_remove(b, "a@127.0.0.1");
    event_base_loop(base, EVLOOP_NONBLOCK);
    assert_int_equal(connected(b), 1);
    assert_true(hm_disconnect(b, hm_node_find(b, "a@127.0.0.1")));
    event_base_loop(base, EVLOOP_NONBLOCK);
    assert_int_equal(connected(b), 0);
    hm_node_free(b);
    hm_node_free(a);
    event_base_free(base);
}

static int64_t ms_until_connected_again(hm_node *a, hm_node *b) {
    struct timespec from, to;
    assert_true(hm_disconnect(a, hm_node_find(a, "b@127.0.0.1")));
    run_until_connected(b, 0);
    clock_gettime(CLOCK_MONOTONIC, &from);
    run_until_connected(b, 1);
    clock_gettime(CLOCK_MONOTONIC, &to);
    return (to.tv_sec - from.tv_sec) * 1000 + (to.tv_nsec - from.tv_nsec) / 1000000;
}

/* As when :global throws it out each time: the pauses grow although it was connected in between. Each is between half of
 * what it may be and that: 500, 1000, 2000 ms. */
static void one_that_is_thrown_out_comes_back_more_slowly(void **state) {
    (void)state;
    base = event_base_new();
    hm_node *a = make_node("a@127.0.0.1", 0, 0);
    start_node(a);
    hm_node *b = make_node("b@127.0.0.1", hm_node_port(a), 0);
    start_node(b);
    assert_int_equal(hm_candidate_add(b, "a@127.0.0.1"), HM_OK);
    run_until_connected(b, 1);
    assert_between(ms_until_connected_again(a, b), 225, 10000);
    assert_between(ms_until_connected_again(a, b), 475, 10000);
    assert_between(ms_until_connected_again(a, b), 975, 10000);
    hm_node_free(b);
    hm_node_free(a);
    event_base_free(base);
}

static void made_up_names_leave_nothing(void **state) {
    char name[64];
    (void)state;
    base = event_base_new();
    hm_node *node = make_node("a@127.0.0.1", 1, 32);
    start_node(node);
    for (int i = 0; i < 2000; i++) {
        snprintf(name, sizeof name, "made_up_%d@127.0.0.1", i);
        assert_int_equal(hm_candidate_add(node, name), HM_OK);
        if (i % 3 == 0)
            event_base_loop(base, EVLOOP_NONBLOCK);
        hm_candidate_remove(node, name);
    }
    /* At the same time there is place for as many as --max-names says. */
    int error = HM_OK;
    unsigned count = 0;
    for (; !error && count < 100; count++) {
        snprintf(name, sizeof name, "more_%u@127.0.0.1", count);
        error = hm_candidate_add(node, name);
    }
    assert_int_equal(error, HM_ELIMIT);
    assert_between(count, 8, 33);
    hm_node_free(node);
    event_base_free(base);
}

static void no_names(void **state) {
    (void)state;
    base = event_base_new();
    hm_node *node = make_node("a@127.0.0.1", 1, 0);
    const char *bad[] = {"", "a", "@", "a@", "@h", "a@b@c", "a@127.0.0.1"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(hm_candidate_add(node, bad[i]), HM_ENAME);
    hm_candidate_remove(node, "never@heard.of");
    hm_node_free(node);
    event_base_free(base);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(connected_while_it_is_said),
        cmocka_unit_test(one_that_is_thrown_out_comes_back_more_slowly),
        cmocka_unit_test(made_up_names_leave_nothing),
        cmocka_unit_test(no_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
