/* Which topics there are, and who is asked: what users write, and what they get wrong. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "channels/route.h"

static struct channel_route parse(const char *text) {
    struct channel_route route;
    char why[256];
    if (channel_route_parse(text, &route, why, sizeof why))
        fail_msg("%s: %s", text, why);
    return route;
}

static struct hm_text topic(const char *text) {
    return (struct hm_text){text, strlen(text)};
}

static void a_star_stands_for_the_rest(void **state) {
    struct channel_route rooms = parse("room:*"), lobby = parse("lobby"), all = parse("*");
    assert_true(channel_route_matches(&rooms, topic("room:1")) && channel_route_matches(&rooms, topic("room:")));
    assert_false(channel_route_matches(&rooms, topic("room")) || channel_route_matches(&rooms, topic("rooms:1")));
    assert_true(channel_route_matches(&lobby, topic("lobby")));
    assert_false(channel_route_matches(&lobby, topic("lobby:1")) || channel_route_matches(&lobby, topic("lobb")));
    assert_true(channel_route_matches(&all, topic("")) && channel_route_matches(&all, topic("x")));
    assert_false(channel_route_has_server(&rooms));
    channel_route_fini(&rooms);
    channel_route_fini(&lobby);
    channel_route_fini(&all);
}

static void a_server_is_written_as_for_a_call(void **state) {
    static const struct {
        const char *text, *name, *node;
        bool global;
    } cases[] = {
        {"room:*=Rooms", "Elixir.Rooms", NULL, false},
        {"room:*=rooms", "rooms", NULL, false},
        {"room:*=My.Rooms", "Elixir.My.Rooms", NULL, false},
        {"room:*={Rooms, :\"web@host\"}", "Elixir.Rooms", "web@host", false},
        {"room:*={Rooms, :web@host}", "Elixir.Rooms", "web@host", false},
        {"room:*={rooms, 'web@host'}", "rooms", "web@host", false},
        {"room:*={global, rooms}", NULL, NULL, true},
        {"room:*={:global, {:rooms, 1}}", NULL, NULL, true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct channel_route route = parse(cases[i].text);
        assert_true(channel_route_has_server(&route));
        assert_true(cases[i].name ? route.name && !strcmp(route.name, cases[i].name) : !route.name);
        assert_true(cases[i].node ? route.node && !strcmp(route.node, cases[i].node) : !route.node);
        assert_int_equal(route.global.size > 0, cases[i].global);
        channel_route_fini(&route);
    }
}

static void a_socket_may_be_on_any_node(void **state) {
    static const struct {
        const char *text;
        bool anywhere;
    } cases[] = {
        {"{My.Socket, :*}", true}, {"/admin={my_socket, '*'}", true}, {"{My.Socket, :web@host}", false}, {"{:global, :*}", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct channel_route route;
        char why[256];
        assert_int_equal(socket_route_parse(cases[i].text, &route, why, sizeof why), HM_OK);
        assert_int_equal(route.anywhere, cases[i].anywhere);
        channel_route_fini(&route);
    }
}

static void what_is_wrong_is_said(void **state) {
    static const struct {
        const char *text, *why;
    } cases[] = {
        {"", "does not begin with a topic"},
        {"=Rooms", "does not begin with a topic"},
        {"room:*:x", "a * before the end"},
        {"room:*=", "is not a valid term"},
        {"room:*={Rooms", "is not a valid term"},
        {"room:*=\"rooms\"", "as for GenServer.call"},
        {"room:*={Rooms, :web}", "is not a node name"},
        {"room:*={Rooms, :*}", "{:global, Name}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct channel_route route;
        char why[256];
        assert_int_equal(channel_route_parse(cases[i].text, &route, why, sizeof why), HM_EINVAL);
        if (!strstr(why, cases[i].why))
            fail_msg("%s: %s", cases[i].text, why);
        channel_route_fini(&route);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_star_stands_for_the_rest),
        cmocka_unit_test(a_server_is_written_as_for_a_call),
        cmocka_unit_test(a_socket_may_be_on_any_node),
        cmocka_unit_test(what_is_wrong_is_said),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
