/* hm_post, and the other send functions on other threads. `make tsan` runs this with ThreadSanitizer. Only the main thread may assert. */
#include "node_fixture.h"

#include <sched.h>
#include <stdio.h>
#include <time.h>

#include "node/post.h"
#include "node/thread.h"

enum { THREADS = 4, EACH = 2000 };

static hm_node *node;
static hm_process *receiver;
static int64_t next_of[THREADS];
static unsigned received, out_of_order, failed_dials;
static hm_pid last_sender;
static char logged[256];
static atomic_uint finished, surprises;

static void expect(int result, int expected) {
    if (result != expected)
        surprises++;
}

static void run_and_join(void *(*run)(void *)) {
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, run, NULL), 0);
    pthread_join(thread, NULL);
}

static void *send_in_every_way(void *arg) {
    hm_pid pid = hm_self(receiver);
    hm_address to = hm_to_pid(pid);
    hm_term term = ATOM_TERM("x");
    expect(hm_send(receiver, to, term), HM_ETHREAD);
    expect(hm_sendf(receiver, to, "x"), HM_ETHREAD);
    expect(hm_send_many(receiver, &pid, 1, term), HM_ETHREAD);
    expect(hm_send_built(receiver, &pid, 1, hm_build_new()), HM_ETHREAD);
    expect(hm_send_alias(receiver, &(hm_ref){.node = pid.node}, term), HM_ETHREAD);
    expect(hm_send_after(receiver, 0, term, NULL), HM_ETHREAD);
    expect(hm_cast(receiver, to, term), HM_ETHREAD);
    expect(hm_castf(receiver, to, "x"), HM_ETHREAD);
    expect(hm_call(receiver, to, term, -1, NULL, NULL), HM_ETHREAD);
    expect(hm_callf(receiver, to, -1, NULL, NULL, "x"), HM_ETHREAD);
    expect(hm_exit(receiver, pid, term), HM_ETHREAD);
    finished++;
    post_wake(node);
    return arg;
}

static enum hm_verdict on_message(hm_process *self, hm_term message) {
    int64_t thread, number;
    received++;
    last_sender = hm_sender(self);
    if (hm_match(message, "{~i, ~i}", &thread, &number))
        out_of_order += number != next_of[thread]++;
    else if (hm_is_atom(message, "start_thread"))
        run_and_join(send_in_every_way);
    return HM_CONTINUE;
}

static void on_log(void *arg, enum log_level level, const char *id, const char *text) {
    snprintf(logged, sizeof logged, "%s %s", id, text);
    failed_dials += strcmp(id, "peer.dial_failed") == 0;
}

static int setup(void **state) {
    static const struct process_class class = {.module = "receiver", .receive = on_message};
    node = fixture_new();
    node->log.write = on_log;
    received = out_of_order = 0;
    finished = 0;
    surprises = 0;
    memset(next_of, 0, sizeof next_of);
    *logged = '\0';
    return post_open(node) || process_spawn(node, &class, &receiver) || hm_register(receiver, "receiver");
}

static int teardown(void **state) {
    post_stop(node);
    post_close(node);
    post_free(node);
    fixture_free(node);
    assert_int_equal(surprises, 0);
    assert_int_equal(out_of_order, 0);
    return 0;
}

static int post_number(int64_t thread, int64_t number) {
    char name[] = "receiver";
    hm_build *build = hm_build_new();
    hm_put_format(build, "{~i, ~i}", thread, number);
    int error = hm_post(node, hm_to_name(name, NULL), hm_build_term(build));
    hm_build_free(build);
    return error;
}

static void await_received(unsigned count) {
    while (received < count)
        event_base_loop(fixture_base, EVLOOP_ONCE);
}

static void *post_until_stopped(void *thread) {
    int error;
    for (int64_t number = 0; (error = post_number((intptr_t)thread, number)) != HM_ESTATE; number += !error)
        if (error)
            sched_yield();
    return NULL;
}

static void threads_keep_their_order_until_the_node_stops(void **state) {
    pthread_t threads[THREADS];
    node->dist.output_high = (size_t)64 * 1024;
    node->options.max_mailbox = 100000;
    for (intptr_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, post_until_stopped, (void *)i), 0);
    for (int i = 0; i < THREADS; i++)
        while (next_of[i] < EACH)
            event_base_loop(fixture_base, EVLOOP_ONCE);
    post_stop(node);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
}

static void a_slow_receiver_fills_the_queue_and_loses_nothing(void **state) {
    unsigned count = 0;
    node->dist.output_high = 8192;
    process_suspend(receiver);
    for (; count < 1000 && post_number(0, count) == HM_OK; count++)
        fixture_run();
    assert_int_equal(post_number(0, count), HM_ELIMIT);
    assert_int_equal(post_refusals(node), 2);
    process_resume(receiver);
    await_received(count);
    assert_int_equal(post_number(0, count), HM_OK);
    await_received(count + 1);
}

static void an_empty_queue_takes_any_size_and_stopping_sends_it(void **state) {
    node->dist.output_high = 1;
    assert_int_equal(post_number(0, 0), HM_OK);
    assert_int_equal(post_number(0, 1), HM_ELIMIT);
    post_stop(node);
    assert_int_equal(receiver->mailbox.count, 1);
}

static uint64_t attempts(void) {
    uint64_t sum = 0;
    for (int reason = 0; reason < DOWN_REASONS; reason++)
        sum += node->dist.counters.failed[reason];
    return sum;
}

static void posts_to_an_absent_node_pause_and_log_once(void **state) {
    static const char name[] = "gone@127.0.0.1";
    hm_address to = hm_to_name("receiver", names_intern(node->names, name, strlen(name)));
    struct mono start = mono_now();
    node->dist.no_epmd = true; /* so no port is known, and each attempt fails at once */
    node->log.level = LOG_INFO;
    for (uint64_t count = 1; count <= 3; count++) {
        assert_int_equal(hm_post(node, to, ATOM_TERM("x")), HM_OK);
        while (attempts() < count)
            event_base_loop(fixture_base, EVLOOP_ONCE);
    }
    assert_true(mono_ms_between(start, mono_now()) >= 400);
    assert_int_equal(failed_dials, 1);
    while (peers_find(node, to.node))
        event_base_loop(fixture_base, EVLOOP_ONCE);
    assert_int_equal(attempts(), 3);
}

static void bad_arguments_are_refused(void **state) {
    assert_int_equal(hm_post(node, hm_to_pid(HM_NO_PID), ATOM_TERM("x")), HM_EINVAL);
    assert_int_equal(hm_post(node, hm_to_name("", NULL), ATOM_TERM("x")), HM_EINVAL);
    assert_int_equal(hm_post(node, hm_to_name("receiver", NULL), (hm_term){0}), HM_EINVAL);
}

static void only_messages_of_processes_have_a_sender(void **state) {
    hm_pid pid = hm_self(receiver);
    hm_ref alias;
    hm_send(receiver, hm_to_pid(pid), ATOM_TERM("x"));
    await_received(1);
    assert_true(hm_pid_equal(last_sender, pid));
    assert_null(hm_sender(receiver).node);
    post_number(0, 0);
    await_received(2);
    assert_null(last_sender.node);
    hm_alias(receiver, &alias);
    hm_send_alias(receiver, &alias, ATOM_TERM("x"));
    await_received(3);
    assert_true(hm_pid_equal(last_sender, pid));
    hm_monitor(receiver, hm_to_name("nobody", NULL), NULL);
    await_received(4);
    assert_null(last_sender.node);
}

static bool loop_will_answer;
static unsigned wakes_before;

/* Replaces the C library's. A sender waits only 500 sleeps for the loop, which a busy machine may delay for longer. */
int nanosleep(const struct timespec *duration, struct timespec *left) {
    do
        clock_nanosleep(CLOCK_MONOTONIC, 0, duration, left);
    while (loop_will_answer && node->thread.wakes == wakes_before);
    return 0;
}

static void sending_fails_while_the_loop_runs_elsewhere(void **state) {
    pthread_t thread;
    fixture_run();
    wakes_before = node->thread.wakes;
    loop_will_answer = true;
    assert_int_equal(pthread_create(&thread, NULL, send_in_every_way, NULL), 0);
    while (!finished)
        event_base_loop(fixture_base, EVLOOP_ONCE);
    pthread_join(thread, NULL);
    loop_will_answer = false;
    fixture_run();
    assert_int_equal(received, 0);
    assert_non_null(strstr(logged, "server.thread hm_exit"));
    assert_non_null(strstr(logged, "hm_post"));
}

static void sending_fails_while_a_handler_runs_elsewhere(void **state) {
    fixture_tell(receiver, "start_thread");
    fixture_run();
    assert_int_equal(received, 1);
    assert_non_null(strstr(logged, "hm_post"));
}

static void *send_and_run(void *arg) {
    expect(hm_sendf(receiver, hm_to_name("receiver", NULL), "x"), HM_OK);
    fixture_run();
    return arg;
}

static void a_node_moves_between_threads(void **state) {
    assert_int_equal(hm_sendf(receiver, hm_to_name("receiver", NULL), "x"), HM_OK);
    run_and_join(send_and_run);
    assert_int_equal(node->thread.handovers, 0); /* no wait so far */
    for (int i = 0; i < 5; i++) {
        send_and_run(NULL);
        run_and_join(send_and_run);
    }
    assert_int_equal(received, 12);
    assert_int_equal(node->thread.handovers, 2);
    assert_string_equal(logged, "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(threads_keep_their_order_until_the_node_stops),
        TEST(a_slow_receiver_fills_the_queue_and_loses_nothing),
        TEST(an_empty_queue_takes_any_size_and_stopping_sends_it),
        TEST(posts_to_an_absent_node_pause_and_log_once),
        TEST(bad_arguments_are_refused),
        TEST(only_messages_of_processes_have_a_sender),
        TEST(sending_fails_while_the_loop_runs_elsewhere),
        TEST(sending_fails_while_a_handler_runs_elsewhere),
        TEST(a_node_moves_between_threads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
