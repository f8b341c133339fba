#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <event2/event.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alarms.h"
#include "base/platform.h"

static void ring(struct alarm *alarm) {
    fail_msg("an alarm that was cleared fired: %p", (void *)alarm);
}

/* The loop sleeps without a timeout. A cleared alarm still wakes it at the old time, but does not fire. */
static void an_alarm_is_no_timer_of_libevent(void **state) {
    (void)state;
    struct event_base *base = event_base_new();
    struct alarms *alarms = alarms_new(base);
    struct alarm alarm = {.fire = ring};
    int before = event_base_get_num_events(base, EVENT_BASE_COUNT_ADDED);
    alarm_set_ms(alarms, &alarm, 1);
    assert_int_equal(event_base_get_num_events(base, EVENT_BASE_COUNT_ADDED), before);
    alarm_clear(alarms, &alarm);
    event_base_loop(base, EVLOOP_ONCE);
    alarms_free(alarms);
    event_base_free(base);
}

static void without_descriptors_there_are_no_alarms(void **state) {
    (void)state;
    struct event_base *base = event_base_new();
    struct rlimit limit, none;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    none = limit;
    none.rlim_cur = 0;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
    struct alarms *no = alarms_new(base);
    int error = errno;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_null(no);
    assert_int_equal(error, EMFILE);
    event_base_free(base);
}

/* ---- what a peer has not read ---- */

static void what_a_peer_has_not_read_is_known(void **state) {
    (void)state;
    static char bytes[50000];
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_ANY_INIT};
    socklen_t size = sizeof address;
    size_t count = 0;
    int listener = socket(AF_INET6, SOCK_STREAM, 0);
    if (listener < 0)
        skip(); /* the kernel has no IPv6 */
    int from = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (void *)&address, size) | listen(listener, 1) | getsockname(listener, (void *)&address, &size), 0);
    const struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = address.sin6_port, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(connect(from, (const void *)&to, sizeof to), 0);
    int accepted = accept(listener, NULL, NULL), ends[] = {from, accepted};
    for (int i = 0; i < 2; i++) { /* an IPv6 socket, too */
        struct platform_unread *unread = platform_unread_open(ends[i]);
        assert_non_null(unread);
        assert_int_equal(write(ends[i], bytes, sizeof bytes), sizeof bytes);
        assert_true(platform_unread(unread, &count));
        assert_int_equal(count, sizeof bytes);
        assert_int_equal(recv(ends[1 - i], bytes, sizeof bytes, MSG_WAITALL), sizeof bytes);
        assert_true(platform_unread(unread, &count));
        assert_int_equal(count, 0);
        platform_unread_close(unread);
    }
    close(from);
    close(accepted);
    close(listener);
    assert_null(platform_unread_open(from));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_alarm_is_no_timer_of_libevent),
        cmocka_unit_test(without_descriptors_there_are_no_alarms),
        cmocka_unit_test(what_a_peer_has_not_read_is_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
