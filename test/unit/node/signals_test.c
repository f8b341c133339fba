/* Signals that the suites cannot make every release of the BEAM send. */
#include "signal_fixture.h"

static void an_exit_reaches_an_alias_while_that_is_active(void **state) {
    hm_ref alias;
    assert_int_equal(hm_alias(local, &alias), HM_OK);
    signal_arrives((struct control){.kind = CONTROL_EXIT2, .ref = alias});
    expect_message("EXIT", "boom");
    assert_true(hm_unalias(local, &alias));
    signal_arrives((struct control){.kind = CONTROL_EXIT2, .ref = alias});
    expect_silence();
}

static void an_exit_reaches_a_registered_name(void **state) {
    struct control by_name = {.kind = CONTROL_EXIT2, .name = bytes_of("server", 6)};
    signal_arrives(by_name);
    expect_silence();
    assert_int_equal(hm_register(local, "server"), HM_OK);
    signal_arrives(by_name);
    expect_message("EXIT", "boom");
}

static void the_exit_of_a_link_needs_that_link(void **state) {
    signal_arrives((struct control){.kind = CONTROL_EXIT});
    expect_silence();
}

static void a_signal_from_a_third_nodes_pid_closes_the_connection(void **state) {
    static const enum control_kind kinds[] = {CONTROL_LINK,  CONTROL_UNLINK,  CONTROL_UNLINK_ACK, CONTROL_EXIT,
                                              CONTROL_EXIT2, CONTROL_MONITOR, CONTROL_DEMONITOR};
    struct control control = {.from = remote, .to = local_pid, .id = 1, .ref = {.node = nodes.other.dist.self, .words = 3}};
    control.from.node = names_intern(nodes.other.dist.names, "third@host", 10);
    control.to.node = nodes.name;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        control.kind = kinds[i];
        bool has_reason = control.kind == CONTROL_EXIT || control.kind == CONTROL_EXIT2;
        assert_int_equal(channel_send(nodes.other.channel, &control, has_reason ? ATOM_TERM("boom") : (hm_term){0}, NULL), HM_OK);
        expect_silence();
        assert_false(neighbours_are_connected(&nodes));
        neighbours_connect(&nodes);
    }
}

static void note_refusal(struct side *side, struct channel *channel, const struct control *control, hm_term payload) {
    side->context = print_term(control->result);
}

static void a_malformed_spawn_request_is_refused(void **state) {
    static const char *const cases[][2] = { /* {MFA, Arguments, Options}, and the refusal */
        {"{{m, f, 1}, [], []}", "badarg"}, {"{{m, f, 1}, [a | b], []}", "badarg"},     {"{{1, f, 0}, [], []}", "badarg"},
        {"{{m, f}, [], []}", "badarg"},    {"{{m, f, 0}, [], [link | b]}", "badopt"}, {"{{m, f, 0}, [], [{what, 1}]}", "badopt"},
    };
    nodes.other.on_control = note_refusal;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct control request = {.kind = CONTROL_SPAWN_REQUEST, .from = remote, .leader = remote, .ref = {.node = nodes.peer, .words = 3}};
        hm_term arguments;
        hm_build *build = hm_build_new();
        hm_put_format(build, cases[i][0]);
        assert_true(hm_match(hm_build_term(build), "{~t, ~t, ~t}", &request.mfa, &arguments, &request.options));
        signals_handle(nodes.node, peers_find(nodes.node, nodes.peer), &request, arguments, NULL);
        expect_signal(CONTROL_SPAWN_REPLY);
        assert_string_equal(nodes.other.context, cases[i][1]);
        free(nodes.other.context);
        hm_build_free(build);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        SIGNAL_TEST(an_exit_reaches_an_alias_while_that_is_active),
        SIGNAL_TEST(an_exit_reaches_a_registered_name),
        SIGNAL_TEST(the_exit_of_a_link_needs_that_link),
        SIGNAL_TEST(a_signal_from_a_third_nodes_pid_closes_the_connection),
        SIGNAL_TEST(a_malformed_spawn_request_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
