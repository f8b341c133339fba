#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include <hermod/metrics.h>

#include "channels/websocket/forwarded.h"

static const char *resolve(const char *from, const char *list) {
    static const char *const PROXIES[] = {"10.0.0.0/8", "192.0.2.1", "fd00::/9"};
    static char address[INET6_ADDRSTRLEN];
    strcpy(address, from);
    forwarded_resolve(PROXIES, 3, hm_text_of(list), address);
    return address;
}

static void a_proxy_speaks_for_a_browser(void **state) {
    (void)state;
    assert_string_equal(resolve("10.1.2.3", "203.0.113.7"), "203.0.113.7");
    assert_string_equal(resolve("10.1.2.3", "198.51.100.1, 203.0.113.7 ,192.0.2.1"), "203.0.113.7");
    assert_string_equal(resolve("10.1.2.3", "2001:db8::7"), "2001:db8::7");
    assert_string_equal(resolve("fd7f::1", "[2001:db8::7]:4711"), "2001:db8::7");
    assert_string_equal(resolve("192.0.2.1", "203.0.113.7:4711"), "203.0.113.7");
}

static void strangers_are_not_believed(void **state) {
    (void)state;
    assert_string_equal(resolve("203.0.113.9", "10.0.0.1"), "203.0.113.9");
    assert_string_equal(resolve("192.0.2.2", "203.0.113.7"), "192.0.2.2");
    assert_string_equal(resolve("fd80::1", "203.0.113.7"), "fd80::1");
    assert_string_equal(resolve("10.1.2.3", "203.0.113.7, what?"), "10.1.2.3");
    assert_string_equal(resolve("10.1.2.3", ""), "10.1.2.3");
    assert_string_equal(resolve("10.1.2.3", "10.0.0.1"), "10.0.0.1"); /* only proxies: the first of them */
}

static void a_network_is_an_address_with_its_bits(void **state) {
    static const char *const GOOD[] = {"10.0.0.1", "10.0.0.0/8", "0.0.0.0/0", "::1", "fd00::/128"};
    static const char *const BAD[] = {"", "proxy", "10.0.0", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/8x", "fd00::/129", "10.0.0.0/-1"};
    (void)state;
    for (size_t i = 0; i < sizeof GOOD / sizeof *GOOD; i++)
        assert_true(forwarded_is_network(GOOD[i]));
    for (size_t i = 0; i < sizeof BAD / sizeof *BAD; i++)
        assert_false(forwarded_is_network(BAD[i]));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_proxy_speaks_for_a_browser),
        cmocka_unit_test(strangers_are_not_believed),
        cmocka_unit_test(a_network_is_an_address_with_its_bits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
