/* A node that stops delivers what waits for a connection, or warns of it. The receiver runs on a second thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include <hermod/server.h>

#include "node/post.h"

static hm_node *sink, *source;
static hm_process *sender;
static char warning[512];
static int64_t digits; /* of the messages that have arrived */

static void on_log(void *arg, enum hm_log_level level, const char *id, const char *text) {
    if (strcmp(id, "peer.unsent") == 0)
        snprintf(warning, sizeof warning, "%s", text);
}

static hm_address sink_address(void) {
    return hm_to_name_at("server", hm_node_find(source, "sink@localhost"));
}

static enum hm_verdict sink_info(hm_process *self, hm_term message) {
    int64_t digit = 0;
    hm_get_int64(message, &digit);
    digits = digits * 10 + digit;
    if (digit == 3)
        event_base_loopbreak(hm_node_base(sink));
    return HM_CONTINUE;
}

static int sender_init(hm_process *self, void *argument) {
    sender = self;
    return HM_OK;
}

static void sender_terminate(hm_process *self, hm_term reason) {
    hm_sendf(self, sink_address(), "3");
}

static hm_node *start_node(const char *name, uint16_t dial_port, const struct hm_server_class *class) {
    struct hm_options options = HM_OPTIONS_INIT;
    hm_node *node;
    options.name = name;
    options.cookie = "monster";
    options.no_epmd = options.hidden = true;
    options.listen = "127.0.0.1";
    options.dial_port = dial_port;
    options.log = on_log;
    assert_int_equal(hm_node_new(event_base_new(), &options, &node, NULL, 0), HM_OK);
    assert_int_equal(hm_server_start(node, class, &(struct hm_start){.name = "server"}, NULL, NULL), HM_OK);
    assert_int_equal(hm_node_start(node, NULL, NULL), HM_OK);
    return node;
}

static void free_node(hm_node *node) {
    struct event_base *base = hm_node_base(node);
    hm_node_free(node);
    event_base_free(base);
}

static void start_and_send(void) {
    static const struct hm_server_class sink_class = {.module = "sink", .info = sink_info};
    static const struct hm_server_class sender_class = {.module = "sender", .init = sender_init, .terminate = sender_terminate};
    *warning = '\0';
    digits = 0;
    sink = start_node("sink@localhost", 0, &sink_class);
    source = start_node("source@localhost", hm_node_port(sink), &sender_class);
    assert_int_equal(hm_sendf(sender, sink_address(), "1"), HM_OK);
    assert_int_equal(hm_post(source, sink_address(), (hm_term){(const unsigned char *)"a\2", 2}), HM_OK);
}

static void *run_sink(void *arg) {
    event_base_loopexit(hm_node_base(sink), &(struct timeval){.tv_sec = 20});
    event_base_dispatch(hm_node_base(sink));
    return arg;
}

static void fail_in_callback(evutil_socket_t fd, short what, void *arg) {
    fail_msg("the stop has run the program's loop");
}

/* false: a busy machine has needed more than the half second. */
static bool stop_after_rounds(int rounds) {
    pthread_t thread;
    start_and_send();
    for (int i = 0; i < rounds; i++)
        event_base_loop(hm_node_base(source), EVLOOP_NONBLOCK);
    event_base_once(hm_node_base(source), -1, EV_TIMEOUT, fail_in_callback, NULL, NULL);
    assert_int_equal(pthread_create(&thread, NULL, run_sink, NULL), 0);
    free_node(source);
    if (*warning)
        post_break_loop(sink);
    pthread_join(thread, NULL);
    free_node(sink);
    return !*warning;
}

static void a_send_a_post_and_the_message_of_terminate_arrive(void **state) {
    for (int rounds = 0; rounds < 4; rounds++) {
        for (int attempt = 0; !stop_after_rounds(rounds); attempt++)
            assert_true(attempt < 10);
        assert_int_equal(digits, 123);
    }
}

static void a_silent_peer_causes_a_warning(void **state) {
    start_and_send();
    free_node(source);
    free_node(sink);
    assert_string_equal(warning, "node=sink@localhost this node stops, and drops 3 messages: no connection was made in time");
}

static void an_absent_peer_causes_a_warning(void **state) {
    start_and_send();
    free_node(sink);
    free_node(source);
    assert_non_null(strstr(warning, "drops 3 messages"));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_send_a_post_and_the_message_of_terminate_arrive),
        cmocka_unit_test(a_silent_peer_causes_a_warning),
        cmocka_unit_test(an_absent_peer_causes_a_warning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
