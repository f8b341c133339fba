/*
 * Each allocation fails in turn while two browsers connect, join, ask, hear and leave: what fails with it is one thing of one of them, so the other one is
 * served whole; and whoever comes next, too.
 */
#include "unit/channels/channels_fixture.h"

#include <signal.h>

#include <hermod/pubsub.h>

#include "support/alloc.h"
#include "support/listening.h"

struct browser {
    int fd; /* -1: it was let down, and has gone */
    char heard[8192];
    size_t size;
};

static bool listen_to(struct browser *browser) {
    ssize_t part;
    while ((part = recv(browser->fd, browser->heard + browser->size, sizeof browser->heard - browser->size, 0)) > 0)
        browser->size += (size_t)part;
    return part < 0 && errno == EAGAIN;
}

static bool has_heard(const struct browser *browser, const char *text) {
    return memmem(browser->heard, browser->size, text, strlen(text)) != NULL;
}

static void leave(struct browser *browser) {
    if (browser->fd >= 0)
        close(browser->fd);
    browser->fd = -1;
}

static void tell_both(struct browser browsers[2], const char *message) {
    for (int i = 0; i < 2; i++)
        if (browsers[i].fd >= 0 && listen_to(&browsers[i])) /* else it has lost its connection */
            tell(browsers[i].fd, message);
}

/* Until both have heard this; or one, when an allocation has failed: the other one goes. Meanwhile `again' is done, or NULL. */
static void both_hear(const struct world *world, struct browser browsers[2], const char *text, void (*again)(const struct world *world)) {
    struct mono begin = mono_now();
    bool fine[2] = {false, false};
    for (;;) {
        bool waits = false;
        for (int i = 0; i < 2; i++) {
            bool open = browsers[i].fd >= 0 && listen_to(&browsers[i]);
            fine[i] = browsers[i].fd >= 0 && has_heard(&browsers[i], text);
            waits |= open && !fine[i];
        }
        if (!waits || (alloc_failed() && (fine[0] || fine[1])))
            break;
        if (again)
            again(world);
        turn(world->base);
        if (mono_ms_between(begin, mono_now()) > WAIT_MS)
            fail_msg("neither hears %s", text);
    }
    assert_true(fine[0] || fine[1]);
    assert_true((fine[0] && fine[1]) || alloc_failed());
    for (int i = 0; i < 2; i++) {
        if (!fine[i])
            leave(&browsers[i]);
        browsers[i].size = 0;
    }
}

static void publish(const struct world *world) {
    static const unsigned char TOPIC[] = {109, 0, 0, 0, 6, 'r', 'o', 'o', 'm', ':', '1'};
    static const unsigned char MESSAGE[] = {104, 2, 109, 0, 0, 0, 3, 'a', 'l', 'l', 116, 0, 0, 0, 0};
    (void)hm_pubsub_publish(world->hand, (hm_term){TOPIC, sizeof TOPIC}, (hm_term){MESSAGE, sizeof MESSAGE});
}

static void visit(const struct world *world) {
    struct browser browsers[2];
    for (int i = 0; i < 2; i++) {
        browsers[i] = (struct browser){.fd = dial(listening_address())};
        say(browsers[i].fd, REQUEST, strlen(REQUEST));
    }
    both_hear(world, browsers, "HTTP/1.1 101 ", NULL);
    tell_both(browsers, "[\"1\",\"1\",\"room:1\",\"phx_join\",{}]");
    both_hear(world, browsers, "{\"status\":\"ok\",\"response\":{}}", NULL);
    tell_both(browsers, "[\"1\",\"2\",\"room:1\",\"echo\",{\"a\":[1.5]}]");
    both_hear(world, browsers, "{\"status\":\"ok\",\"response\":{\"a\":[1.5]}}", NULL);
    both_hear(world, browsers, "[null,null,\"room:1\",\"all\",{}]", publish);
    tell_both(browsers, "[\"1\",\"3\",\"room:1\",\"phx_leave\",{}]");
    both_hear(world, browsers, "[\"1\",\"1\",\"room:1\",\"phx_close\",{}]", NULL);
    for (int i = 0; i < 2; i++)
        leave(&browsers[i]);
}

static void what_fails_is_one_thing(void **state) {
    struct world *world = *state;
    bool failed = true;
    long n;
    for (n = 0; failed; n++) {
        alloc_fail_at(n);
        visit(world);
        failed = alloc_failed();
        alloc_fail_never();
        visit(world);
    }
    assert_true(n > 50);
}

/* Who is told that a channel is closed does not join again. */
static void a_server_that_ends_closes_no_channel(void **state) {
    struct world *world = *state;
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct browser browser = {.fd = browse(world)};
        tell(browser.fd, "[\"1\",\"1\",\"room:1\",\"phx_join\",{}]");
        hears(world, browser.fd, "[\"1\",\"1\",\"room:1\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]");
        alloc_fail_at(n);
        end_process(world, hm_whereis(world->node, "rooms"));
        while (listen_to(&browser) && !browser.size)
            turn(world->base);
        failed = alloc_failed();
        alloc_fail_never();
        assert_false(has_heard(&browser, "phx_close"));
        leave(&browser);
        start_rooms(world);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_fails_is_one_thing, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_server_that_ends_closes_no_channel, world_setup, world_teardown),
    };
    signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
