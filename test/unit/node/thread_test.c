/* A loop that has moved. The wrong call touches the loop from outside, so this is not for ThreadSanitizer. */
#include "node_fixture.h"

#include <sys/time.h>

#include "node/post.h"
#include "node/thread.h"

static hm_node *node;
static hm_process *receiver;
static atomic_bool has_started;
static unsigned received;

static enum hm_verdict on_message(hm_process *self, hm_term message) {
    received++;
    return HM_CONTINUE;
}

static int setup(void **state) {
    static const struct process_class class = {.module = "receiver", .receive = on_message};
    node = fixture_new();
    received = 0;
    int error = post_open(node) || process_spawn(node, &class, &receiver);
    fixture_run();
    return error;
}

static int teardown(void **state) {
    post_stop(node);
    post_close(node);
    post_free(node);
    fixture_free(node);
    return 0;
}

static int send_one(void) {
    return hm_sendf(receiver, hm_to_pid(hm_self(receiver)), "x");
}

static struct timeval time_of_start;

static void note_start(evutil_socket_t fd, short what, void *arg) {
    event_base_gettimeofday_cached(fixture_base, &time_of_start);
    has_started = true;
}

static void *run_loop(void *arg) {
    event_base_once(fixture_base, -1, EV_TIMEOUT, note_start, NULL, NULL);
    event_base_dispatch(fixture_base);
    return arg;
}

/* The loop's clock stands still until its callbacks are over. */
static void await_idle_loop(void) {
    struct timeval now;
    while (!has_started)
        sched_yield();
    do
        event_base_gettimeofday_cached(fixture_base, &now);
    while (!timercmp(&now, &time_of_start, >));
}

static void the_old_thread_is_refused_while_the_moved_loop_waits(void **state) {
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, run_loop, NULL), 0);
    await_idle_loop();
    int refused = 0;
    for (int i = 0; i < 1000; i++)
        refused += send_one() == HM_ETHREAD;
    post_break_loop(node);
    pthread_join(thread, NULL);
    assert_int_equal(refused, 1000);
    assert_int_equal(received, 0);
}

static void send_in_callback(evutil_socket_t fd, short what, void *arg) {
    assert_int_equal(send_one(), HM_OK);
}

static void the_owner_sends_between_rounds_and_in_its_own_callbacks(void **state) {
    for (int i = 0; i < 1000; i++) {
        assert_int_equal(send_one(), HM_OK);
        event_base_loop(fixture_base, EVLOOP_NONBLOCK);
        event_base_once(fixture_base, -1, EV_TIMEOUT, send_in_callback, NULL, NULL);
        event_base_loop(fixture_base, EVLOOP_NONBLOCK);
    }
    assert_int_equal(received, 2000);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_old_thread_is_refused_while_the_moved_loop_waits, setup, teardown),
        cmocka_unit_test_setup_teardown(the_owner_sends_between_rounds_and_in_its_own_callbacks, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
