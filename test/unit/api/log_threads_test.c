/* hm_log and hm_node_log on other threads. `make tsan` runs this with ThreadSanitizer. Only the main thread may assert. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/log.h>
#include <hermod/server.h>

enum { THREADS = 4, EACH = 1000 };

static struct event_base *base;
static hm_node *node;
static long accounted; /* has no lock of its own, because two calls of the writer never overlap */

static void on_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    (void)arg, (void)level;
    if (strcmp(id, "log.limit") == 0)
        accounted += strtol(strchr(text, '(') + 1, NULL, 10);
    else
        accounted += strncmp(id, "library.", strlen("library.")) == 0;
}

static int setup(void **state) {
    struct hm_options options = HM_OPTIONS_INIT;
    (void)state;
    options.name = "logging@localhost";
    options.cookie = "cookie";
    options.log = on_log;
    options.log_level = HM_LOG_WARN;
    accounted = 0;
    base = event_base_new();
    return hm_node_new(base, &options, &node, NULL, 0);
}

static void *log_much(void *arg) {
    for (int i = 0; i < EACH; i++)
        hm_node_log(node, HM_LOG_WARN, "library.line", "%d", i);
    return arg;
}

/* Most lines exceed the limit. The loop has to set the timer for their report, because the threads cannot. */
static void each_line_is_written_or_counted(void **state) {
    pthread_t threads[THREADS];
    (void)state;
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, log_much, NULL), 0);
    for (int i = 0; i < EACH; i++) {
        hm_log_set_level(node, "library", i % 2 ? HM_LOG_WARN : HM_LOG_INFO);
        event_base_loop(base, EVLOOP_NONBLOCK);
    }
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    while (accounted < (long)THREADS * EACH)
        event_base_loop(base, EVLOOP_ONCE);
    hm_node_free(node);
    event_base_free(base);
    assert_int_equal(accounted, THREADS * EACH);
}

static _Atomic bool has_begun;

static void job_log_when_unwanted(void *self) {
    has_begun = true;
    while (hm_work_is_wanted())
        continue;
    hm_log(self, HM_LOG_WARN, "library.job", "cancelled");
}

static enum hm_verdict job_done(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

static int server_init(hm_process *self, void *arg) {
    (void)arg;
    return hm_work(self, job_log_when_unwanted, job_done, self);
}

static void a_job_logs_after_its_server_has_exited(void **state) {
    static const struct hm_server_class server = {.module = "server", .init = server_init};
    (void)state;
    assert_int_equal(hm_server_start(node, &server, NULL, NULL, NULL), HM_OK);
    while (!has_begun)
        continue;
    hm_node_free(node);
    event_base_free(base);
    assert_int_equal(accounted, 1);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(each_line_is_written_or_counted, setup),
        cmocka_unit_test_setup(a_job_logs_after_its_server_has_exited, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
