/* --discover dns with a server that answers only in part: nodes known from the unanswered queries stay. */
#include "discovery_fixture.h"

#include "dist/lookup/dns.h"
#include "support/dns_server.h"

static void open_world(struct fixture *fixture, struct dns_server *server, const char *options) {
    char text[256];
    fixture_init(fixture, 0);
    dns_server_init(server, fixture->base, "app.example");
    snprintf(text, sizeof text, "dns:app.example,basename=app,interval=0.1,server=%s%s", server->address, options);
    dns_server_add(server, DNS_A, "10.0.0.1");
    dns_server_add(server, DNS_AAAA, "fd00::1");
    fixture_must_open(fixture, text, 0, false);
    RUN_UNTIL(fixture, fixture->found == 2);
}

static void close_world(struct fixture *fixture, struct dns_server *server) {
    discovery_close(fixture->discovery);
    fixture->discovery = NULL;
    dns_server_fini(server);
    fixture_fini(fixture);
}

static void each_family_counts_for_itself(void **state) {
    struct fixture fixture;
    struct dns_server server;
    (void)state;
    open_world(&fixture, &server, "");
    server.codes[DNS_AAAA] = DNS_SERVER_FAILURE;
    server.count = 0;
    RUN_UNTIL(&fixture, fixture.lost == 1);
    assert_non_null(strstr(fixture.news, "-app@10.0.0.1 "));
    assert_non_null(strstr(fixture.log, "IPv6"));
    assert_null(strstr(fixture.log, "no DNS server answers"));
    server.codes[DNS_AAAA] = 0;
    RUN_UNTIL(&fixture, fixture.lost == 2);
    RUN_UNTIL(&fixture, strstr(fixture.log, "works again"));
    close_world(&fixture, &server);
}

static void a_server_in_trouble_takes_nobody_away(void **state) {
    struct fixture fixture;
    struct dns_server server;
    (void)state;
    open_world(&fixture, &server, "");
    server.codes[DNS_A] = server.codes[DNS_AAAA] = DNS_SERVER_FAILURE;
    RUN_UNTIL(&fixture, strstr(fixture.log, "no DNS server answers"));
    uint64_t failed = discovery_counters(fixture.discovery)->failed;
    RUN_UNTIL(&fixture, discovery_counters(fixture.discovery)->failed > failed);
    assert_int_equal(fixture.lost, 0);
    close_world(&fixture, &server);
}

static void part_of_an_answer_takes_nobody_away(void **state) {
    struct fixture fixture;
    struct dns_server server;
    (void)state;
    open_world(&fixture, &server, "");
    dns_server_close_tcp(&server);
    server.limit = 40; /* no record fits */
    RUN_UNTIL(&fixture, strstr(fixture.log, "too large"));
    assert_int_equal(fixture.lost, 0);
    close_world(&fixture, &server);
}

static void a_name_without_records_is_logged_once(void **state) {
    struct fixture fixture;
    struct dns_server server;
    char spec[256];
    (void)state;
    fixture_init(&fixture, 0);
    dns_server_init(&server, fixture.base, "app.example");
    snprintf(spec, sizeof spec, "dns:app,basename=app,interval=0.1,server=%s", server.address);
    fixture_must_open(&fixture, spec, 0, false);
    RUN_UNTIL(&fixture, server.datagrams > 6); /* three rounds */
    assert_non_null(strstr(fixture.log, "app has no A or AAAA records; give the full name"));
    assert_int_equal(fixture.logged, 1);
    close_world(&fixture, &server);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_family_counts_for_itself),
        cmocka_unit_test(a_server_in_trouble_takes_nobody_away),
        cmocka_unit_test(part_of_an_answer_takes_nobody_away),
        cmocka_unit_test(a_name_without_records_is_logged_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
