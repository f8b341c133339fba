/* A node that continues in forks. Only the template may assert: a fork reports through its exit code. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node/fork.h"
#include "node/pool.h"
#include "node/post.h"

enum { FORKS = 3, PATIENCE_SECONDS = 30 };

static hm_node *node;
static hm_process *server;
static unsigned events;

static int on_init(hm_process *self, void *argument) {
    server = self;
    return HM_OK;
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    events++;
    return HM_CONTINUE;
}

static void work(void *arg) {
}

static enum hm_verdict on_done(hm_process *self, void *arg) {
    events++;
    return HM_CONTINUE;
}

static void await_events(unsigned count) {
    while (events < count)
        event_base_loop(node->base, EVLOOP_ONCE);
    events = 0;
}

static bool run_fork(int report_fd) {
    alarm(PATIENCE_SECONDS);
    if (node_continue_in_fork(node, "other", "127.0.0.1") || hm_work(server, work, on_done, NULL))
        return false;
    await_events(3);
    hm_ref reference = hm_make_ref(node);
    return write(report_fd, reference.id, sizeof reference.id) > 0;
}

/* With a shared descriptor, the first fork would use up the wake-up of the others. */
static void each_fork_has_the_timers_and_posts_and_its_own_references(void **state) {
    hm_ref references[FORKS];
    int report[2], status;
    assert_int_equal(pipe(report), 0);
    assert_int_equal(hm_work(server, work, on_done, NULL), HM_OK);
    await_events(1);
    assert_int_equal(hm_send_after(server, 5, ATOM_TERM("timer"), NULL), HM_OK);
    assert_int_equal(hm_post(node, hm_to_pid(hm_self(server)), ATOM_TERM("posted")), HM_OK);
    node_prepare_fork(node);
    assert_int_equal(pool_stats(node->pool).threads, 0);
    for (int i = 0; i < FORKS; i++) {
        pid_t pid = fork();
        if (pid == 0)
            _exit(!run_fork(report[1]));
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_int_equal(status, 0);
        assert_int_equal(read(report[0], references[i].id, sizeof references[i].id), sizeof references[i].id);
    }
    assert_memory_not_equal(references[0].id, references[1].id, sizeof references[0].id);
    close(report[0]);
    close(report[1]);
}

static void unfinished_work_keeps_its_thread(void **state) {
    assert_int_equal(hm_work(server, work, on_done, NULL), HM_OK);
    node_prepare_fork(node);
    assert_int_equal(pool_stats(node->pool).threads, 1);
    await_events(1);
}

static void a_break_ends_the_loop(void **state) {
    post_break_loop(node);
    assert_int_equal(event_base_loop(node->base, 0), 0);
    assert_true(event_base_got_break(node->base));
}

static int setup(void **state) {
    static const struct hm_server_class class = {.module = "counter", .init = on_init, .info = on_info};
    struct hm_options options = HM_OPTIONS_INIT;
    options.name = "template@localhost";
    options.cookie = "monster";
    options.no_epmd = true;
    options.listen = "127.0.0.1";
    return hm_node_new(event_base_new(), &options, &node, NULL, 0) || hm_node_start(node, NULL, NULL) ||
           hm_server_start(node, &class, NULL, NULL, NULL);
}

static int teardown(void **state) {
    struct event_base *base = node->base;
    hm_node_free(node);
    event_base_free(base);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(each_fork_has_the_timers_and_posts_and_its_own_references),
        TEST(unfinished_work_keeps_its_thread),
        TEST(a_break_ends_the_loop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
