#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/event_compat.h>

#include "cli/node/loop.h"

static void on_data(struct bufferevent *stream, void *arg) {
    (void)stream;
    (void)arg;
}

/* As of a question that is under way when the program ends. */
static void ends_streams_that_were_to_be_told(void **state) {
    (void)state;
    struct event_base *base = loop_new();
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct bufferevent *stream = bufferevent_socket_new(base, pair[0], BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS);
    assert_non_null(stream);
    bufferevent_setcb(stream, on_data, NULL, NULL, NULL);
    bufferevent_trigger(stream, EV_READ, BEV_TRIG_DEFER_CALLBACKS | BEV_TRIG_IGNORE_WATERMARKS);
    bufferevent_free(stream);
    loop_free(base);
    char byte;
    assert_int_equal(recv(pair[1], &byte, 1, MSG_DONTWAIT), 0); /* closed */
    close(pair[1]);
}

static void on_event(evutil_socket_t fd, short what, void *calls) {
    ++*(int *)calls;
}

static int log_lines;

static void on_log(int severity, const char *text) {
    log_lines++;
}

/* For event_base_free, NULL means the loop of event_init. loop_free(NULL) must leave that and the log alone. */
static void needs_no_loop(void **state) {
    (void)state;
    int calls = 0;
    struct event_base *other = event_init();
    assert_int_equal(event_base_once(other, -1, EV_TIMEOUT, on_event, &calls, NULL), 0);
    event_set_log_callback(on_log);
    loop_free(NULL);
    assert_int_equal(calls, 0);
    event_base_loop(other, EVLOOP_NONBLOCK);
    assert_int_equal(calls, 1);
    event_base_free(other);
    event_base_free(NULL); /* logs that there is no loop */
    assert_int_equal(log_lines, 1);
    event_set_log_callback(NULL);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(ends_streams_that_were_to_be_told), cmocka_unit_test(needs_no_loop)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
