/* What the server of a device needs: ordered jobs, hm_stop in a callback, and max_posted. `make tsan` runs this too. Only the main thread may assert. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <hermod/client.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "node/pool.h"
#include "node/post.h"
#include "node/role.h"

enum { ORDERED_THREADS = 64, FRAME_BYTES = 10000 };

#define RUN_UNTIL(condition) \
    while (!(condition))     \
    event_base_loop(node->base, EVLOOP_NONBLOCK), usleep(100)

struct device {
    hm_process *self;
    char history[64]; /* w: work, d: done, n: done without self, t: terminate. It has no lock, so ThreadSanitizer sees any overlap. */
    char reason[32];
    unsigned starts, messages, calls;
    int init_error, call_errors[2];
    bool works_in_init;
    atomic_bool has_begun;
};

static hm_node *node;
static hm_client *client;
static struct device devices[ORDERED_THREADS + 1], *const bus = devices;
static atomic_bool may_return;

static void note(struct device *device, char letter) {
    device->history[strlen(device->history)] = letter;
}

static void work(void *device) {
    note(device, 'w');
}

static void work_until_released(void *arg) {
    struct device *device = arg;
    device->has_begun = true;
    while (!may_return)
        usleep(1000);
    work(device);
}

static void call_own_server_twice(void *arg) {
    struct device *device = arg;
    for (int i = 0; i < 2; i++)
        device->call_errors[i] = hm_client_call(client, -1, NULL, "bus", "unanswered");
    while (hm_work_is_wanted())
        usleep(100);
    work(device);
}

static enum hm_verdict done(hm_process *self, void *device) {
    note(device, self ? 'd' : 'n');
    return HM_CONTINUE;
}

static void add_job(struct device *device, void (*job)(void *)) {
    assert_int_equal(hm_work_in_order(device->self, job, done, device), HM_OK);
}

static int on_init(hm_process *self, void *arg) {
    struct device *device = arg;
    device->self = self;
    device->starts++;
    hm_set_data(self, device);
    if (device->works_in_init)
        add_job(device, work);
    return device->init_error;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    ((struct device *)hm_data(self))->calls++;
    return HM_CONTINUE;
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    ((struct device *)hm_data(self))->messages++;
    if (hm_is_atom(message, "discard_a_stop"))
        hm_stop(self, "discarded");
    return HM_CONTINUE;
}

static void on_terminate(hm_process *self, hm_term reason) {
    struct device *device = hm_data(self);
    size_t size;
    note(device, 't');
    assert_true(hm_get_text(reason, device->reason, sizeof device->reason, &size));
    assert_int_equal(hm_work_in_order(self, work, done, device), HM_ESTATE);
}

static const struct hm_server_class device_class = {.module = "device", .init = on_init, .call = on_call, .info = on_info, .terminate = on_terminate};

static struct device *start_device(size_t index) {
    assert_int_equal(hm_server_start(node, &device_class, &(struct hm_start){.trap_exit = true}, &devices[index], NULL), HM_OK);
    return &devices[index];
}

static int setup(void **state) {
    struct hm_options options = HM_OPTIONS_INIT;
    options.name = "device@localhost";
    options.cookie = "c";
    options.no_listen = true;
    options.max_posted = (size_t)4 * FRAME_BYTES;
    memset(devices, 0, sizeof devices);
    may_return = false;
    *state = event_base_new();
    return hm_node_new(*state, &options, &node, NULL, 0) || hm_client_attach(node, NULL, &client) ||
           hm_server_start(node, &device_class, &(struct hm_start){.name = "bus", .trap_exit = true, .restart = true}, bus, NULL);
}

static int teardown(void **state) {
    may_return = true;
    hm_node_free(node);
    hm_client_close(client);
    event_base_free(*state);
    return 0;
}

static enum hm_verdict done_and_stop(hm_process *self, void *device) {
    done(self, device);
    return hm_stop(self, "unplugged");
}

static void each_job_follows_the_previous_done(void **state) {
    add_job(bus, work);
    add_job(bus, work);
    assert_int_equal(hm_work_in_order(bus->self, work, done_and_stop, bus), HM_OK);
    add_job(bus, work);
    RUN_UNTIL(bus->starts == 2);
    assert_string_equal(bus->history, "wdwdwdnt");
    assert_int_equal(pool_stats(node->pool).done, pool_stats(node->pool).taken);
}

static void a_killed_server_stays_until_its_job_returns(void **state) {
    struct device *watcher = start_device(1);
    hm_pid pid = hm_self(bus->self);
    hm_ref monitor = {0};
    assert_int_equal(hm_link(watcher->self, pid), HM_OK);
    assert_int_equal(hm_monitor(watcher->self, hm_to_pid(pid), &monitor), HM_OK);
    add_job(bus, work_until_released);
    add_job(bus, work);
    RUN_UNTIL(bus->has_begun);
    hm_exit(watcher->self, pid, ATOM_TERM("kill"));
    RUN_UNTIL(bus->self->exiting);
    hm_sendf(watcher->self, hm_to_pid(pid), "unhandled");
    hm_exit(watcher->self, pid, ATOM_TERM("later"));
    add_job(watcher, work);
    RUN_UNTIL(pool_stats(node->pool).done == 1);
    assert_true(hm_pid_equal(hm_whereis(node, "bus"), pid));
    assert_int_equal(watcher->messages + bus->messages, 0);
    may_return = true;
    RUN_UNTIL(bus->starts == 2 && watcher->messages == 2);
    assert_string_equal(bus->history, "wnnt");
    assert_string_equal(bus->reason, "killed");
}

static void old_and_new_calls_of_the_job_fail(void **state) {
    add_job(bus, call_own_server_twice);
    RUN_UNTIL(bus->calls);
    hm_stop(bus->self, "unplugged");
    RUN_UNTIL(bus->starts == 2);
    assert_int_equal(bus->call_errors[0], HM_EEXIT);
    assert_int_equal(bus->call_errors[1], HM_EEXIT);
    assert_string_equal(bus->history, "wnt");
}

static void a_stopping_node_wakes_the_job_and_waits_for_it(void **state) {
    add_job(bus, call_own_server_twice);
    add_job(bus, work);
    RUN_UNTIL(bus->calls);
    hm_node_stop(node);
    assert_int_equal(bus->call_errors[0], HM_ESTATE);
    assert_string_equal(bus->history, "wnnt");
    assert_string_equal(bus->reason, "shutdown");
}

static void servers_work_side_by_side_up_to_the_limit(void **state) {
    for (size_t i = 1; i <= ORDERED_THREADS; i++)
        add_job(start_device(i), work_until_released);
    for (size_t i = 1; i <= ORDERED_THREADS; i++)
        RUN_UNTIL(devices[i].has_begun);
    add_job(bus, work);
    assert_int_equal(hm_work(bus->self, work, done_and_stop, bus), HM_OK);
    RUN_UNTIL(bus->starts == 2);
    assert_string_equal(bus->history, "wdnt");
}

static void jobs_of_init_run_only_if_it_succeeds(void **state) {
    struct device *device = &devices[1];
    device->works_in_init = true;
    device->init_error = HM_ENOENT;
    assert_int_equal(hm_server_start(node, &device_class, NULL, device, NULL), HM_ENOENT);
    device->init_error = HM_OK;
    start_device(1);
    RUN_UNTIL(pool_stats(node->pool).done == 2);
    assert_string_equal(device->history, "nwd");
}

static void on_unplugged(int fd, short what, void *arg) {
    hm_process *self = arg;
    hm_sendf(self, hm_to_pid(hm_self(self)), "unhandled");
    hm_stop(self, "normal");
    hm_stop(self, "second");
    assert_string_equal(bus->history, "");
}

static void only_a_callback_stops_without_a_verdict(void **state) {
    for (unsigned i = 1; i <= 2; i++) {
        hm_sendf(bus->self, hm_to_pid(hm_self(bus->self)), "discard_a_stop");
        RUN_UNTIL(bus->messages == i);
    }
    event_base_once(node->base, -1, EV_TIMEOUT, on_unplugged, bus->self, NULL);
    RUN_UNTIL(bus->starts == 2);
    assert_string_equal(bus->reason, "normal");
    assert_int_equal(bus->messages, 2);
}

static int post_frames(hm_address to, size_t count) {
    static const char frames[5 * FRAME_BYTES];
    hm_build *build = hm_build_new();
    hm_put_binary(build, frames, count * FRAME_BYTES);
    int error = hm_post(node, to, hm_build_term(build));
    hm_build_free(build);
    return error;
}

static void max_posted_counts_the_mailbox_of_each_server(void **state) {
    struct device *other = start_device(1);
    hm_address to = hm_to_name("bus", NULL);
    process_suspend(bus->self);
    assert_int_equal(post_frames(to, 2), HM_OK);
    RUN_UNTIL(bus->self->deferred_count);
    assert_int_equal(post_frames(to, 1), HM_OK);
    assert_int_equal(post_frames(to, 1), HM_ELIMIT);
    assert_int_equal(post_budget_refusals(node), 1);
    assert_int_equal(post_frames(hm_to_pid(hm_self(other->self)), 5), HM_OK);
    RUN_UNTIL(other->messages);
    hm_stop(bus->self, "normal");
    RUN_UNTIL(bus->starts == 2);
    for (unsigned i = 1; i <= 2; i++) {
        assert_int_equal(post_frames(to, 5), HM_OK);
        RUN_UNTIL(bus->messages == i);
    }
}

static void post_a_burst(void *arg) {
    for (int i = 0; i < 50; i++)
        while (post_frames(hm_to_name("bus", NULL), 1) == HM_ELIMIT)
            usleep(100);
}

static void an_exiting_server_leaves_its_job_room_to_post(void **state) {
    process_suspend(bus->self);
    add_job(bus, post_a_burst);
    RUN_UNTIL(post_budget_refusals(node));
    hm_stop(bus->self, "normal");
    RUN_UNTIL(bus->starts == 2);
    assert_string_equal(bus->history, "nt");
}

static void note_blocked_signals(void *device) {
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    for (size_t i = 0; i < 3; i++)
        note(device, sigismember(&mask, numbers[i]) ? '1' : '0');
}

static void stop_signals_are_open_only_where_hermod_handles_them(void **state) {
    add_job(bus, note_blocked_signals);
    RUN_UNTIL(pool_stats(node->pool).done == 1);
    node_role_set(node, NODE_DAEMON);
    assert_int_equal(hm_work(bus->self, note_blocked_signals, done, bus), HM_OK);
    RUN_UNTIL(pool_stats(node->pool).done == 2);
    assert_memory_equal(bus->history, "111d001", 7);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(each_job_follows_the_previous_done),
        TEST(a_killed_server_stays_until_its_job_returns),
        TEST(old_and_new_calls_of_the_job_fail),
        TEST(a_stopping_node_wakes_the_job_and_waits_for_it),
        TEST(servers_work_side_by_side_up_to_the_limit),
        TEST(jobs_of_init_run_only_if_it_succeeds),
        TEST(only_a_callback_stops_without_a_verdict),
        TEST(max_posted_counts_the_mailbox_of_each_server),
        TEST(an_exiting_server_leaves_its_job_room_to_post),
        TEST(stop_signals_are_open_only_where_hermod_handles_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
