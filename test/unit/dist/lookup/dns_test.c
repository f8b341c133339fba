/* Queries to a mock DNS server, which runs on a loopback port in the same loop. */
#include "unit/dist/dist_cmocka.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/error.h>

#include "dist/lookup/dns.h"
#include "support/dns_server.h"

struct fixture {
    struct event_base *base;
    struct dns_server server;
    struct dns *dns;
    int records, done;
    enum dns_outcome outcome;
    char texts[256]; /* the texts of the first records */
};

static int set_up(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    f->base = event_base_new();
    dns_server_init(&f->server, f->base, "app.example");
    assert_int_equal(dns_new(f->base, f->server.address, &f->dns), 0);
    *state = f;
    return 0;
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    dns_free(f->dns);
    dns_server_fini(&f->server);
    event_base_free(f->base);
    free(f);
    return 0;
}

static void on_each(void *arg, const char *text) {
    struct fixture *f = arg;
    f->records++;
    snprintf(f->texts + strlen(f->texts), sizeof f->texts - strlen(f->texts), "%s ", text);
}

static void on_done(void *arg, enum dns_outcome outcome) {
    struct fixture *f = arg;
    f->done++;
    f->outcome = outcome;
}

static void run(struct fixture *f) {
    struct timeval limit = {30, 0};
    event_base_loopexit(f->base, &limit);
    while (!f->done) {
        assert_int_equal(event_base_loop(f->base, EVLOOP_ONCE), 0);
        assert_false(event_base_got_exit(f->base));
    }
}

static void expect(struct fixture *f, const char *name, enum dns_type type, enum dns_outcome outcome, const char *texts) {
    f->records = f->done = 0;
    *f->texts = '\0';
    assert_non_null(dns_ask_open(f->dns, name, type, on_each, on_done, f));
    assert_int_equal(f->done, 0);
    run(f);
    assert_int_equal(f->outcome, outcome);
    if (texts)
        assert_string_equal(f->texts, texts);
}

static void tells_records(void **state) {
    struct fixture *f = *state;
    dns_server_add(&f->server, DNS_A, "10.0.0.1");
    dns_server_add(&f->server, DNS_A, "10.0.0.2");
    dns_server_add(&f->server, DNS_AAAA, "fd00::1");
    dns_server_add(&f->server, DNS_SRV, "n0.app.example");
    dns_server_add(&f->server, DNS_SRV, "");
    expect(f, "app.example", DNS_A, DNS_ANSWERED, "10.0.0.1 10.0.0.2 ");
    expect(f, "APP.example.", DNS_AAAA, DNS_ANSWERED, "fd00::1 ");
    expect(f, "app.example", DNS_SRV, DNS_ANSWERED, "n0.app.example ");
    expect(f, "other.example", DNS_A, DNS_ANSWERED, "");
    f->server.codes[DNS_A] = DNS_SERVER_FAILURE;
    expect(f, "app.example", DNS_A, DNS_FAILED, "");
    expect(f, "app.example", DNS_AAAA, DNS_ANSWERED, "fd00::1 ");
    f->server.count = 0;
    expect(f, "app.example", DNS_AAAA, DNS_ANSWERED, "");
}

static void add_many(struct fixture *f, char (*texts)[16]) {
    for (int i = 0; i < 200; i++) {
        snprintf(texts[i], sizeof texts[i], "fd12::%x", i + 1);
        dns_server_add(&f->server, DNS_AAAA, texts[i]);
    }
}

static void asks_over_tcp_for_what_was_truncated(void **state) {
    struct fixture *f = *state;
    char texts[200][16];
    add_many(f, texts);
    f->server.limit = 1232;
    expect(f, "app.example", DNS_AAAA, DNS_ANSWERED, NULL);
    assert_int_equal(f->records, 200);
    f->server.keeps_none = true;
    expect(f, "app.example", DNS_AAAA, DNS_ANSWERED, NULL);
    assert_int_equal(f->records, 200);
    assert_int_equal(f->server.streams, 2);
}

static void takes_a_part_where_tcp_is_blocked(void **state) {
    struct fixture *f = *state;
    char texts[200][16];
    add_many(f, texts);
    f->server.limit = 1232;
    dns_server_close_tcp(&f->server);
    expect(f, "app.example", DNS_AAAA, DNS_TRUNCATED, NULL);
    assert_int_equal(f->records, (1232 - 29) / 28);
    f->server.keeps_none = true;
    expect(f, "app.example", DNS_AAAA, DNS_TRUNCATED, "");
}

static void may_be_cancelled_at_any_time(void **state) {
    struct fixture *f = *state;
    f->server.codes[DNS_A] = DNS_SILENT;
    dns_ask_cancel(NULL);
    dns_ask_cancel(dns_ask_open(f->dns, "app.example", DNS_A, on_each, on_done, f));
    struct dns_ask *ask = dns_ask_open(f->dns, "app.example", DNS_A, on_each, on_done, f);
    while (!f->server.datagrams)
        event_base_loop(f->base, EVLOOP_ONCE);
    dns_ask_cancel(ask);
    expect(f, "app.example", DNS_AAAA, DNS_ANSWERED, "");
    assert_int_equal(f->done, 1);
}

static void knows_what_is_a_name(void **state) {
    char large[300];
    (void)state;
    memset(large, 'x', sizeof large);
    large[64] = '\0';
    const char *good[] = {"a", "app.example", "app.example.", "_epmd._tcp.app.example"}, *bad[] = {"", ".", "a..b", ".a", "a..", large};
    for (size_t i = 0; i < sizeof good / sizeof *good; i++)
        assert_true(dns_is_name(good[i]));
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        if (dns_is_name(bad[i]))
            fail_msg("\"%s\" is a name", bad[i]);
}

static void knows_what_is_a_server(void **state) {
    struct fixture *f = *state;
    const char *good[] = {"10.0.0.53", "10.0.0.53:5353", "fd00::53", "[fd00::53]:5353", "fe80::53%lo"}, *bad[] = {"", "dns.example", "10.0.0.53:x", "10.0.0"};
    struct dns *dns;
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        if (dns_new(f->base, good[i], &dns))
            fail_msg("%s is no server", good[i]);
        dns_free(dns);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(dns_new(f->base, bad[i], &dns), HM_EINVAL);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(tells_records),
        TEST(asks_over_tcp_for_what_was_truncated),
        TEST(takes_a_part_where_tcp_is_blocked),
        TEST(may_be_cancelled_at_any_time),
        cmocka_unit_test(knows_what_is_a_name),
        TEST(knows_what_is_a_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
