#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "channels/websocket/upgrade.h"

static const char *const ORIGINS[] = {"https://shop.example", "https://*.example.com", "http://localhost:3000"};
static const struct upgrade_rules SOME = {ORIGINS, 3};
static const struct upgrade_rules NONE = {NULL, 0};

static struct upgrade upgrade;

static int read_text(const char *text, const struct upgrade_rules *rules) {
    return upgrade_read(bytes_of(text, strlen(text)), 0, rules, &upgrade) ? upgrade.status : 0;
}

static const char *answer(void) {
    static char text[UPGRADE_ANSWER_BYTES + 1];
    size_t size = upgrade_answer(&upgrade, text);
    assert_true(size < UPGRADE_ANSWER_BYTES);
    assert_int_equal(strlen(text), size);
    return text;
}

/* RFC 6455, section 1.2, with the path and the port of a Phoenix.Socket. */
#define KEY "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
#define REST "Upgrade: websocket\r\nConnection: Upgrade\r\n" KEY "Sec-WebSocket-Version: 13\r\n"
#define GET "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\n"

static void the_example_of_the_rfc(void **state) {
    (void)state;
    assert_int_equal(read_text("GET /chat/websocket HTTP/1.1\r\nHost: server.example.com\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" KEY
                               "Origin: http://example.com\r\nSec-WebSocket-Protocol: chat, superchat\r\nSec-WebSocket-Version: 13\r\n\r\n",
                               &(struct upgrade_rules){(const char *const[]){"http://example.com"}, 1}),
                     101);
    assert_string_equal(answer(), "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                                  "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
    assert_int_equal(upgrade.query.size, 0);
    assert_non_null(upgrade.query.at);
    assert_null(upgrade.auth_token.at);
}

/* As Firefox writes it; what comes behind it is left where it is. */
static void a_browser_is_let_in(void **state) {
    static const char REQUEST[] =
        "GET /socket/websocket?token=a%20b&vsn=2.0.0 HTTP/1.1\r\nhost: localhost:4000\r\nORIGIN: http://localhost:8080\r\nconnection: keep-alive, Upgrade\r\n"
        "UpGrade:WebSocket\r\nSec-WebSocket-Extensions: permessage-deflate\r\nSec-WebSocket-Version: \t13 \r\n" KEY "Cookie: a=b:c\r\n\r\n"
        "\x81\x80";
    const size_t head = sizeof REQUEST - 3;
    (void)state;
    assert_true(upgrade_read(bytes_of(REQUEST, head + 2), 0, &NONE, &upgrade));
    assert_int_equal(upgrade.status, 101);
    assert_int_equal(upgrade.size, head);
    assert_int_equal(upgrade.query.size, strlen("token=a%20b&vsn=2.0.0"));
    assert_memory_equal(upgrade.query.at, "token=a%20b&vsn=2.0.0", upgrade.query.size);
    for (size_t size = 0; size < head; size++) {
        assert_false(upgrade_read(bytes_of(REQUEST, size), 0, &NONE, &upgrade));
        assert_true(upgrade_read(bytes_of(REQUEST, head + 2), size, &NONE, &upgrade));
        assert_int_equal(upgrade.size, head);
    }
}

static void expect_token(const char *protocols, const char *token) {
    char request[512];
    snprintf(request, sizeof request, GET "Host: a\r\n" REST "Sec-WebSocket-Protocol: %s\r\n\r\n", protocols);
    assert_int_equal(read_text(request, &NONE), 101);
    assert_int_equal(token != NULL, upgrade.auth_token.at != NULL);
    if (!token)
        return;
    assert_int_equal(upgrade.auth_token.size, strlen(token));
    assert_memory_equal(upgrade.auth_token.at, token, strlen(token));
    assert_non_null(strstr(answer(), "\r\nSec-WebSocket-Protocol: phoenix\r\n"));
}

static void the_token_of_phoenix_js_is_decoded(void **state) {
    (void)state;
    expect_token("phoenix, base64url.bearer.phx.c2VjcmV0", "secret");
    expect_token("phoenix, base64url.bearer.phx.c2VjcmV0IQ", "secret!");
    expect_token("phoenix,base64url.bearer.phx.c2VjcmV0Pz8", "secret??");
    expect_token("phoenix, base64url.bearer.phx.Pj4-Pz8_", ">>>???");
    expect_token("phoenix, base64url.bearer.phx.Pj4+Pz8/", ">>>???");
    expect_token("phoenix, base64url.bearer.phx.", "");
    expect_token("phoenix, base64url.bearer.phx.A", NULL);
    expect_token("phoenix, base64url.bearer.phx.c2Vj*", NULL);
    expect_token("phoenix", NULL);
    assert_non_null(strstr(answer(), "\r\nSec-WebSocket-Protocol: phoenix\r\n"));
    expect_token("graphql-ws", NULL);
    assert_null(strstr(answer(), "Protocol:"));
}

static void mistakes_are_explained(void **state) {
    static const struct {
        int status;
        const char *request, *text;
    } CASES[] = {
        {404, "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "/socket/websocket"},
        {404, "GET / HTTP/1.0\r\n\r\n", "new Socket("},
        {404, "GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: a\r\n\r\n", "phoenix.js"},
        {404, "GET /live/longpoll HTTP/1.1\r\nHost: a\r\n\r\n", "only /live/websocket"},
        {404, "GET /?/websocket HTTP/1.1\r\nHost: a\r\n\r\n", "phoenix.js"},
        {404, "GET websocket HTTP/1.1\r\nHost: a\r\n\r\n", "phoenix.js"},
        {405, "POST /socket/websocket HTTP/1.1\r\nHost: a\r\n" REST "\r\n", "Allow: GET\r\n"},
        {426, GET "Host: a\r\n\r\n", "Upgrade: websocket\r\n"},
        {426, GET "Host: a\r\nConnection: keep-alive\r\nUpgrade: websocket\r\n" KEY "Sec-WebSocket-Version: 13\r\n\r\n", "proxy"},
        {426, "GET /socket/websocket HTTP/1.0\r\nHost: a\r\n" REST "\r\n", "HTTP/1.1"},
        {426, GET "Host: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" KEY "Sec-WebSocket-Version: 8\r\n\r\n", "Sec-WebSocket-Version: 13\r\n"},
        {400, GET REST "\r\n", "Host"},
        {400, GET "Host: a\r\nHost: b\r\n" REST "\r\n", "repeated"},
        {400, GET "Host: a\r\nOrigin: http://a\r\nOrigin: http://b\r\n" REST "\r\n", "repeated"},
        {400, GET "Host: a\r\nnonsense\r\n" REST "\r\n", "malformed"},
        {400, GET "Host: a\r\n folded: x\r\n" REST "\r\n", "malformed"},
        {400, GET "Host : a\r\n" REST "\r\n", "malformed"},
        {400, GET "Host: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: c2hvcnQ=\r\nSec-WebSocket-Version: 13\r\n\r\n", "16 bytes"},
        {400, "HELO\r\n\r\n", "not an HTTP"},
        {400, "GET /socket/websocket\r\n\r\n", "not an HTTP"},
        {400, "GET /socket/websocket HTTP/2.0\r\n\r\n", "not an HTTP"},
        {400, "\x16\x03\x01\x02", "ws://"},
        {400, "\r\n", "not an HTTP"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        char line[32];
        if (read_text(CASES[i].request, &NONE) != CASES[i].status)
            fail_msg("%d instead of %d: %s", upgrade.status, CASES[i].status, CASES[i].request);
        snprintf(line, sizeof line, "HTTP/1.1 %d ", CASES[i].status);
        assert_memory_equal(answer(), line, strlen(line));
        if (!strstr(answer(), CASES[i].text))
            fail_msg("%s is not in: %s", CASES[i].text, answer());
        const char *length = strstr(answer(), "\r\nContent-Length: ");
        size_t size = 0;
        assert_int_equal(sscanf(length, "\r\nContent-Length: %zu", &size), 1);
        assert_int_equal(size, strlen(strstr(answer(), "\r\n\r\n") + 4));
    }
}

/* Else they would be taken, and match nothing. */
static void an_origin_is_one_of_a_page(void **state) {
    static const char *const GOOD[] = {"*", "*.example.com", "https://example.com", "https://*.example.com", "http://localhost:3000", "http://[::1]:80",
                                       "null"};
    static const char *const BAD[] = {"", "example.com", "//example.com", "://example.com", "https://example.com/", "https://", "a b", "*.example.com/"};
    (void)state;
    for (size_t i = 0; i < sizeof GOOD / sizeof *GOOD; i++)
        assert_true(upgrade_is_origin(GOOD[i]));
    for (size_t i = 0; i < sizeof BAD / sizeof *BAD; i++)
        assert_false(upgrade_is_origin(BAD[i]));
}

static void what_is_too_large_is_refused(void **state) {
    char request[UPGRADE_HEAD_BYTES + 1];
    (void)state;
    memset(request, 'a', sizeof request);
    memcpy(request, GET "A: ", strlen(GET "A: "));
    assert_false(upgrade_read(bytes_of(request, UPGRADE_HEAD_BYTES - 1), 0, &NONE, &upgrade));
    assert_true(upgrade_read(bytes_of(request, UPGRADE_HEAD_BYTES), 0, &NONE, &upgrade));
    assert_int_equal(upgrade.status, 431);
    assert_non_null(strstr(answer(), "32 KiB"));
    memcpy(request + UPGRADE_HEAD_BYTES - 4, "\r\n\r\n", 4);
    assert_true(upgrade_read(bytes_of(request, UPGRADE_HEAD_BYTES), 0, &NONE, &upgrade));
    assert_int_equal(upgrade.status, 426);
}

static int from(const char *origin, const char *host, const struct upgrade_rules *rules) {
    char request[512];
    snprintf(request, sizeof request, GET "Host: %s\r\nOrigin: %s\r\n" REST "\r\n", host, origin);
    return read_text(request, rules);
}

static void pages_of_the_own_host_may_connect(void **state) {
    (void)state;
    assert_int_equal(from("http://localhost:8080", "localhost:4000", &NONE), 101);
    assert_int_equal(from("https://Example.com", "example.COM", &NONE), 101);
    assert_int_equal(from("http://[::1]:80", "[::1]:4000", &NONE), 101);
    assert_int_equal(from("http://[::1]", "[::1]", &NONE), 101);
    assert_int_equal(from("http://[::2]", "[::1]", &NONE), 403);
    assert_int_equal(from("http://evil.example", "example.com", &NONE), 403);
    assert_int_equal(from("http://example.com.evil.example", "example.com", &NONE), 403);
    assert_int_equal(from("http://sub.example.com", "example.com", &NONE), 403);
    assert_int_equal(from("null", "example.com", &NONE), 403);
    assert_int_equal(from("null", "null", &NONE), 403);
    assert_int_equal(from("", "", &NONE), 403);
    assert_non_null(strstr(answer(), "HTTP/1.1 403 "));
    assert_int_equal(upgrade.host.size, 0);
}

static void other_pages_may_when_they_are_named(void **state) {
    static const char *const ALL[] = {"*"};
    (void)state;
    assert_int_equal(from("https://shop.example", "a", &SOME), 101);
    assert_int_equal(from("http://shop.example", "a", &SOME), 403);
    assert_int_equal(from("https://shop.example:8443", "a", &SOME), 403);
    assert_int_equal(from("http://localhost:3000", "a", &SOME), 101);
    assert_int_equal(from("http://localhost:3001", "a", &SOME), 403);
    assert_int_equal(from("https://www.example.com", "a", &SOME), 101);
    assert_int_equal(from("https://a.b.example.com", "a", &SOME), 101);
    assert_int_equal(from("https://example.com", "a", &SOME), 403);
    assert_int_equal(from("https://.example.com", "a", &SOME), 403);
    assert_int_equal(from("https://evilexample.com", "a", &SOME), 403);
    assert_int_equal(from("https://www.example.com.evil.example", "a", &SOME), 403);
    assert_int_equal(from("http://a", "a", &SOME), 101);
    assert_int_equal(from("null", "a", &(struct upgrade_rules){ALL, 1}), 101);
    assert_int_equal(from("https://anybody.example", "a", &(struct upgrade_rules){ALL, 1}), 101);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_example_of_the_rfc),           cmocka_unit_test(a_browser_is_let_in),
        cmocka_unit_test(the_token_of_phoenix_js_is_decoded), cmocka_unit_test(mistakes_are_explained),
        cmocka_unit_test(what_is_too_large_is_refused),     cmocka_unit_test(pages_of_the_own_host_may_connect),
        cmocka_unit_test(other_pages_may_when_they_are_named), cmocka_unit_test(an_origin_is_one_of_a_page),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
