/* Both ends of the shared page in one process. Like the watchdog, the test reopens the page and the pipe as descriptors 3 and 4. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "vm/caller.h"

enum { CAPACITY = 100, LENGTH_BYTES = 4, FIRST_FREE_FD = 5, THREAD_CALLS = 2000 };
/* A wait of this length would outlast the test. */
static const int64_t FOREVER_NS = 3600 * INT64_C(1000000000);

static struct caller caller;
static struct shared_end end;
static struct answer_sizes sizes;

/* ---- helpers ---- */

static void open_as(int fd, int flags, int wanted) {
    char path[64];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int opened = open(path, flags);
    assert_true(opened >= FIRST_FREE_FD);
    assert_int_equal(dup2(opened, wanted), wanted);
    close(opened);
}

static int open_caller(void **state) {
    end = (struct shared_end){0};
    dup2(STDERR_FILENO, SHARED_PAGE_FD); /* so that the caller gets other numbers */
    dup2(STDERR_FILENO, SHARED_WAKE_FD);
    return caller_open(&caller);
}

static int open_both(void **state) {
    assert_int_equal(open_caller(state), 0);
    open_as(caller.page_fd, O_RDWR, SHARED_PAGE_FD);
    open_as(caller.wake_fds[0], O_RDONLY | O_NONBLOCK, SHARED_WAKE_FD);
    assert_true(shared_end_attach(&end));
    assert_true(caller_confirm(&caller));
    return 0;
}

static int close_both(void **state) {
    caller_close(&caller);
    if (end.page)
        munmap(end.page, sizeof *end.page);
    close(SHARED_PAGE_FD);
    close(SHARED_WAKE_FD);
    return 0;
}

static void send_request(const char *text) {
    memcpy(caller.page->bytes + LENGTH_BYTES, text, strlen(text));
    caller_send(&caller, LENGTH_BYTES + strlen(text), CAPACITY);
}

static void take_request(const char *text) {
    assert_true(shared_end_await(&end, false));
    struct bytes request = shared_end_take(&end);
    assert_int_equal(request.size, strlen(text));
    assert_memory_equal(request.at, text, request.size);
}

static void start_call(void) {
    send_request("ping");
    take_request("ping");
}

static void answered_call(void) {
    start_call();
    assert_true(shared_end_answer(&end, 1, 0));
    assert_true(caller_await(&caller, 0, &sizes));
}

static void missed_call(int64_t limit_ns) {
    start_call();
    assert_false(caller_await(&caller, limit_ns, &sizes));
    assert_false(shared_end_answer(&end, 1, 0));
}

static bool is_woken(int timeout_ms) {
    return poll(&(struct pollfd){.fd = SHARED_WAKE_FD, .events = POLLIN}, 1, timeout_ms) == 1;
}

/* ---- opening ---- */

static void the_size_is_sealed(void **state) {
    open_as(caller.page_fd, O_RDWR, SHARED_PAGE_FD);
    assert_int_equal(ftruncate(SHARED_PAGE_FD, 0), -1);
    assert_int_equal(errno, EPERM);
    assert_int_equal(ftruncate(SHARED_PAGE_FD, 2 * sizeof *caller.page), -1);
    assert_int_equal(fcntl(SHARED_PAGE_FD, F_ADD_SEALS, F_SEAL_FUTURE_WRITE), -1);
    assert_int_equal(caller.page->bytes[SHARED_PAGE_BYTES - 1], 0);
}

static void a_worker_without_the_page_is_not_confirmed(void **state) {
    close(SHARED_PAGE_FD);
    assert_false(shared_end_attach(&end));
    assert_int_equal(fcntl(SHARED_WAKE_FD, F_GETFD), -1);
    assert_false(caller_confirm(&caller));
}

static void a_failed_open_leaves_no_descriptor(void **state) {
    struct caller other;
    struct rlimit before;
    int next_fd = dup(STDERR_FILENO);
    close(next_fd);
    getrlimit(RLIMIT_NOFILE, &before);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)next_fd + 1, before.rlim_max}); /* enough for the page, and not for the pipe */
    int error = caller_open(&other);
    setrlimit(RLIMIT_NOFILE, &before);
    assert_int_equal(error, EMFILE);
    assert_null(other.page);
    assert_int_equal(fcntl(next_fd, F_GETFD), -1);
}

/* ---- states ---- */

static void a_call_goes_through_each_state(void **state) {
    assert_false(shared_end_await(&end, false));
    send_request("ping");
    assert_int_equal(end.page->state, SHARED_REQUEST);
    take_request("ping");
    assert_int_equal(caller.page->state, SHARED_RUNNING);
    assert_false(shared_end_await(&end, false));
    memcpy(shared_end_reserve(&end, 6), "pong12", 6);
    assert_true(shared_end_answer(&end, 4, 2));
    assert_int_equal(caller.page->state, SHARED_ANSWER);
    assert_true(caller_await(&caller, FOREVER_NS, &sizes));
    assert_int_equal(sizes.payload, 4);
    assert_int_equal(sizes.exports, 2);
    assert_memory_equal(caller.page->bytes, "pong12", 6);
    assert_false(shared_end_await(&end, false));
}

static void a_declined_call_ends_the_wait(void **state) {
    start_call();
    assert_non_null(shared_end_reserve(&end, CAPACITY));
    assert_null(shared_end_reserve(&end, CAPACITY + 1));
    shared_end_decline(&end);
    assert_int_equal(caller.page->state, SHARED_DECLINED);
    assert_false(caller_await(&caller, FOREVER_NS, &sizes));
    assert_false(shared_end_await(&end, false));
    answered_call();
}

static void an_answer_beyond_the_capacity_is_empty(void **state) {
    static const uint32_t cases[][3] = {{CAPACITY, 0, CAPACITY}, {1, CAPACITY - 1, CAPACITY}, {CAPACITY + 1, 0, 0}, {CAPACITY, 1, 0}, {UINT32_MAX, 2, 0}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        start_call();
        end.page->answer_capacity = UINT32_MAX;
        assert_true(shared_end_answer(&end, cases[i][0], cases[i][1]));
        assert_true(caller_await(&caller, 0, &sizes));
        assert_int_equal(sizes.payload + sizes.exports, cases[i][2]);
    }
}

/* ---- detaching ---- */

static void a_call_that_is_detached_before_it_starts_still_runs(void **state) {
    send_request("late");
    assert_false(caller_await(&caller, 0, &sizes));
    take_request("late");
    assert_false(shared_end_await(&end, false));
    assert_null(shared_end_reserve(&end, 1));
    shared_end_decline(&end);
    answered_call();
}

static void a_call_that_is_detached_while_it_runs_gets_no_room(void **state) {
    start_call();
    assert_false(caller_await(&caller, 0, &sizes));
    assert_null(shared_end_reserve(&end, 1));
    shared_end_decline(&end);
    assert_false(shared_end_await(&end, false));
    answered_call();
}

static void an_answer_fails_if_the_caller_detaches_while_it_is_written(void **state) {
    start_call();
    assert_non_null(shared_end_reserve(&end, 1));
    assert_false(caller_await(&caller, 0, &sizes));
    assert_false(shared_end_answer(&end, 1, 0));
    answered_call();
}

static void a_caller_that_detaches_after_the_answer_takes_it(void **state) {
    caller.spin_credit = 0;
    answered_call();
    assert_int_equal(caller.page->state, SHARED_ANSWER | SHARED_DETACHED);
    assert_int_equal(sizes.payload, 1);
    answered_call();
}

/* ---- waking ---- */

static void only_a_sleeping_worker_is_woken(void **state) {
    assert_false(is_woken(0));
    answered_call();
    assert_true(is_woken(0));
    assert_true(shared_end_read_wake());
    answered_call();
    assert_false(is_woken(0));
    assert_true(shared_end_read_wake());
    assert_false(shared_end_await(&end, true));
    send_request("ping");
    assert_true(is_woken(0));
}

static void a_full_pipe_does_not_block_the_caller(void **state) {
    static const char block[4096];
    fcntl(SHARED_WAKE_FD, F_SETFL, 0);
    assert_true(fcntl(caller.wake_fds[1], F_GETFL) & O_NONBLOCK);
    while (write(caller.wake_fds[1], block, sizeof block) > 0) {}
    answered_call();
}

static void the_worker_sees_that_the_caller_has_closed(void **state) {
    caller_close(&caller);
    assert_true(is_woken(0));
    assert_false(shared_end_read_wake());
}

/* ---- spinning ---- */

static void the_caller_stops_spinning_in_vain_and_tries_again_later(void **state) {
    int full_credit = caller.spin_credit;
    for (int i = 0; i < 8; i++)
        missed_call(0);
    assert_int_equal(caller.spin_credit, 0);
    for (int i = 0; i < 15; i++)
        missed_call(FOREVER_NS);
    answered_call();
    assert_int_equal(caller.spin_credit, 1);
    for (int i = 0; i < 2 * full_credit; i++)
        answered_call();
    assert_int_equal(caller.spin_credit, full_credit);
}

static void calls_after_a_pause(int count, int64_t pause_ns) {
    for (int i = 0; i < count; i++) {
        send_request("ping");
        end.finished_ns = end.page->request_ns - pause_ns;
        take_request("ping");
        shared_end_decline(&end);
    }
}

static void the_worker_spins_only_after_calls_in_a_row(void **state) {
    calls_after_a_pause(100, 1000);
    assert_int_equal(end.spin_credit, 8);
    assert_false(shared_end_await(&end, true));
    end.finished_ns = mono_now().ns + FOREVER_NS;
    assert_false(shared_end_await(&end, false));
    calls_after_a_pause(9, 1000000);
    assert_int_equal(end.spin_credit, 0);
    end.finished_ns = mono_now().ns + FOREVER_NS;
    assert_false(shared_end_await(&end, true));
}

/* ---- two threads ---- */

/* Answers each request with its size. `connection` is a pipe for the answers that come too late. */
static void *serve(void *connection) {
    for (int i = 0; i < THREAD_CALLS; i++) {
        while (!shared_end_await(&end, true))
            if (is_woken(-1))
                shared_end_read_wake();
        size_t size = shared_end_take(&end).size;
        if (!shared_end_answer(&end, size, 0))
            (void)!write(*(int *)connection, &size, sizeof size);
    }
    return NULL;
}

static void each_answer_arrives_once_whenever_the_caller_detaches(void **state) {
    int connection[2];
    pthread_t worker;
    assert_int_equal(pipe(connection), 0);
    assert_int_equal(pthread_create(&worker, NULL, serve, &connection[1]), 0);
    for (int i = 0; i < THREAD_CALLS; i++) {
        caller.spin_credit = 1;
        caller_send(&caller, LENGTH_BYTES + i % CAPACITY, CAPACITY);
        if (!caller_await(&caller, i % 7 * (i % 11) * 100, &sizes))
            assert_int_equal(read(connection[0], &sizes.payload, sizeof sizes.payload), sizeof sizes.payload);
        assert_int_equal(sizes.payload, i % CAPACITY);
    }
    pthread_join(worker, NULL);
    close(connection[1]);
    assert_int_equal(read(connection[0], &sizes.payload, 1), 0);
    close(connection[0]);
}

/* ---- node names ---- */

static bool finds(const char *text) {
    const struct bytes names[] = {bytes_of("ab@cd", 5), bytes_of("x@y", 3)};
    return caller_finds_node(bytes_of(text, strlen(text)), names, 2);
}

static void only_whole_names_are_found(void **state) {
    assert_true(finds("ab@cd"));
    assert_true(finds("@@ab@c x@y"));
    assert_false(finds(""));
    assert_false(finds("b@cd ab@y ab@c"));
}

#define WITH_CALLER(test) cmocka_unit_test_setup_teardown(test, open_caller, close_both)
#define WITH_BOTH(test) cmocka_unit_test_setup_teardown(test, open_both, close_both)

int main(void) {
    const struct CMUnitTest tests[] = {
        WITH_CALLER(the_size_is_sealed),
        WITH_CALLER(a_worker_without_the_page_is_not_confirmed),
        cmocka_unit_test(a_failed_open_leaves_no_descriptor),
        WITH_BOTH(a_call_goes_through_each_state),
        WITH_BOTH(a_declined_call_ends_the_wait),
        WITH_BOTH(an_answer_beyond_the_capacity_is_empty),
        WITH_BOTH(a_call_that_is_detached_before_it_starts_still_runs),
        WITH_BOTH(a_call_that_is_detached_while_it_runs_gets_no_room),
        WITH_BOTH(an_answer_fails_if_the_caller_detaches_while_it_is_written),
        WITH_BOTH(a_caller_that_detaches_after_the_answer_takes_it),
        WITH_BOTH(only_a_sleeping_worker_is_woken),
        WITH_BOTH(a_full_pipe_does_not_block_the_caller),
        WITH_BOTH(the_worker_sees_that_the_caller_has_closed),
        WITH_BOTH(the_caller_stops_spinning_in_vain_and_tries_again_later),
        WITH_BOTH(the_worker_spins_only_after_calls_in_a_row),
        WITH_BOTH(each_answer_arrives_once_whenever_the_caller_detaches),
        cmocka_unit_test(only_whole_names_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
