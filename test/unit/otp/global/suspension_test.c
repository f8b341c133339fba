/* When a member leaves global because of a node that it cannot reach, what it does meanwhile, and how it rejoins. */
#include "unit/otp/global/member_fixture.h"

enum { POLL_MS = 1000, SETUP_MS = 7000, ALONE_MS = 30000 };

static bool is_suspended(const struct lone *lone) {
    return global_member_stats(lone->member).missing != NULL;
}

static void hear_report(struct lone *lone, const char *reporter) {
    LONE_HEAR(lone, false, "{lost_connection, ~a, 50, ~i, 'me@host'}", reporter, lone->now);
}

static void join_both(struct lone *lone) {
    lone_join(lone, true, false);
    lone_grant(lone);
    lone_hear_in_sync(lone, true);
    lone_sent(lone);
}

static void close_both(struct lone *lone) {
    global_member_nodedown(lone->member, lone->peer);
    global_member_nodedown(lone->member, lone->third);
    lone->call_count = 0;
    lone_sent(lone);
}

static void reconnect_both(struct lone *lone) {
    close_both(lone);
    global_member_nodeup(lone->member, lone->peer);
    global_member_nodeup(lone->member, lone->third);
    lone_hear_init(lone, lone->peer, 1);
    lone_hear_init(lone, lone->third, 1);
}

static void begin_visit(struct lone *lone) {
    join_both(lone);
    hear_report(lone, "shell@host");
    assert_true(is_suspended(lone));
    reconnect_both(lone);
}

/* Only the peer answers. The third node stays silent. */
static void answer_poll(struct lone *lone, const char *member) {
    hm_build *known = hm_build_new();
    hm_put_format(known, "[~a]", member);
    lone_pass_time(lone, POLL_MS);
    assert_int_equal(lone->call_count, 2);
    uint64_t token = lone->calls[lone->calls[0].to == lone->peer ? 0 : 1].token;
    lone->call_count = 0;
    global_member_answer(lone->member, token, lone->peer, hm_build_term(known));
    hm_build_free(known);
    lone_pass_time(lone, POLL_MS);
}

static void end_visit(struct lone *lone) {
    answer_poll(lone, "third@host");
    assert_false(is_suspended(lone));
    close_both(lone);
}

static void *keep_client(void *client) {
    return client;
}

static void ask_for_name(struct lone *lone) {
    hm_pid service = {.node = lone->self, .id = 4};
    hm_build *request = hm_build_new();
    hm_put_format(request, "{'$hm_register', false, chat, ~p, ~t}", service, global_method_term(GLOBAL_RANDOM_EXIT));
    assert_int_equal(global_member_call(lone->member, service, hm_build_term(request), NULL, keep_client, lone), GLOBAL_LATER);
    hm_build_free(request);
}

static bool has_name(const struct lone *lone) {
    return global_member_whereis(lone->member, ATOM_TERM("chat")).node == lone->self;
}

static void test_answers_in_sync_and_begins_no_session(void **state) {
    struct lone *lone = *state;
    begin_visit(lone);
    assert_string_equal(lone_sent(lone), "peer@host {in_sync,me@host,false}\nthird@host {in_sync,me@host,false}\n");
    LONE_HEAR(lone, false, "{remove_connection, 'peer@host'}");
    assert_string_equal(lone_sent(lone), "peer@host {in_sync,me@host,false}\n");
}

static void test_broken_link_is_no_reason(void **state) {
    struct lone *lone = *state;
    join_both(lone);
    hear_report(lone, "third@host");
    global_member_nodedown(lone->member, lone->third);
    lone_pass_time(lone, 1);
    hear_report(lone, "third@host");
    assert_false(is_suspended(lone));
}

static void test_report_just_after_our_dial_counts(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, false);
    hear_report(lone, "third@host");
    assert_true(is_suspended(lone));
}

static void test_dials_a_new_member_and_waits_for_it(void **state) {
    struct lone *lone = *state;
    begin_visit(lone);
    answer_poll(lone, "new@host");
    assert_non_null(strstr(lone_sent(lone), "new@host monitor_node"));
    assert_string_equal(hm_node_name_text(global_member_stats(lone->member).missing), "new@host");
}

static void test_rejoins_through_one_node_at_a_time(void **state) {
    struct lone *lone = *state;
    begin_visit(lone);
    end_visit(lone);
    lone_pass_time(lone, POLL_MS);
    lone_pass_time(lone, POLL_MS);
    assert_string_equal(lone_sent(lone), "peer@host monitor_node\n");
    global_member_down(lone->member, &(hm_ref){0});
    lone_pass_time(lone, POLL_MS);
    assert_string_equal(lone_sent(lone), "third@host monitor_node\n");
}

static void test_report_while_rejoining_counts(void **state) {
    struct lone *lone = *state;
    begin_visit(lone);
    end_visit(lone);
    join_both(lone);
    hear_report(lone, "third@host");
    assert_true(is_suspended(lone));
}

static void test_registration_under_way_waits_for_the_join(void **state) {
    struct lone *lone = *state;
    join_both(lone);
    ask_for_name(lone);
    hear_report(lone, "shell@host");
    lone_grant(lone);
    reconnect_both(lone);
    end_visit(lone);
    lone_pass_time(lone, POLL_MS);
    assert_false(has_name(lone));
    join_both(lone);
    lone_pass_time(lone, POLL_MS);
    lone_grant(lone);
    assert_true(has_name(lone));
}

static void test_registers_when_no_member_is_left(void **state) {
    struct lone *lone = *state;
    begin_visit(lone);
    ask_for_name(lone);
    close_both(lone);
    lone_pass_time(lone, ALONE_MS);
    assert_false(is_suspended(lone));
    assert_false(has_name(lone));
    lone_pass_time(lone, SETUP_MS);
    assert_true(has_name(lone));
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, lone_setup, lone_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_answers_in_sync_and_begins_no_session),
        TEST(test_broken_link_is_no_reason),
        TEST(test_report_just_after_our_dial_counts),
        TEST(test_dials_a_new_member_and_waits_for_it),
        TEST(test_rejoins_through_one_node_at_a_time),
        TEST(test_report_while_rejoining_counts),
        TEST(test_registration_under_way_waits_for_the_join),
        TEST(test_registers_when_no_member_is_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
