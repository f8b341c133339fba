#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "net/address.h"

static void expect_parsed(const char *text, const char *host, uint16_t port) {
    struct host_port parsed;
    assert_true(address_parse(text, &parsed));
    assert_string_equal(parsed.host, host);
    assert_int_equal(parsed.port, port);
    assert_int_equal(parsed.has_brackets, text[0] == '[');
}

static void the_host_is_optional(void **state) {
    (void)state;
    expect_parsed("4390", "", 4390);
    expect_parsed(":4390", "", 4390);
    expect_parsed("0", "", 0);
    expect_parsed("000080", "", 80);
    expect_parsed("host.example:65535", "host.example", 65535);
    expect_parsed("[::1]:80", "::1", 80);
}

static void mistakes_are_refused(void **state) {
    static const char *const BAD[] = {"", ":", "host", "host:", "65536", "-1", "+1", " 80", "80 ", "0x50", "::1:80", "[::1]", "[::1:80",
                                      "99999999999999999999"};
    struct host_port parsed;
    char large[sizeof parsed.host + sizeof ":80"];
    (void)state;
    for (size_t i = 0; i < sizeof BAD / sizeof *BAD; i++)
        assert_false(address_parse(BAD[i], &parsed));
    memset(large, 'a', sizeof parsed.host);
    memcpy(large + sizeof parsed.host, ":80", sizeof ":80");
    assert_false(address_parse(large, &parsed));
    assert_true(address_parse(large + 1, &parsed));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_host_is_optional),
        cmocka_unit_test(mistakes_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
