/* lost_connection: who passes it on, and who is dropped for it. */
#include "unit/otp/global/member_fixture.h"

static void hear_lost(struct lone *lone, const char *from, int64_t creation, int64_t operation, const char *to) {
    LONE_HEAR(lone, false, "{lost_connection, ~a, ~i, ~i, ~a}", from, creation, operation, to);
}

/* Both have begun a session with us. */
static void know_both(struct lone *lone) {
    const hm_node_name *both[] = {lone->peer, lone->third};
    for (int i = 0; i < 2; i++) {
        hm_pid locker = {both[i], 5, 0, 9};
        global_member_nodeup(lone->member, both[i]);
        LONE_HEAR(lone, true, "{init_connect, {8, 100}, ~a, {locker, no_longer_a_pid, ~t, ~p}}",
                  hm_node_name_text(both[i]), (hm_term){(const unsigned char *)"\x74\0\0\0\0", 5}, locker);
    }
    lone_sent(lone);
}

static void test_passed_on_once(void **state) {
    struct lone *lone = *state;
    know_both(lone);
    hear_lost(lone, "third@host", 50, 1, "gone@host");
    assert_string_equal(lone_sent(lone), "peer@host {lost_connection,third@host,50,1,gone@host}\n");
    hear_lost(lone, "third@host", 50, 1, "gone@host");
    assert_string_equal(lone_sent(lone), "");
    hear_lost(lone, "third@host", 50, 2, "gone@host");
    assert_string_equal(lone_sent(lone), "peer@host {lost_connection,third@host,50,2,gone@host}\n");
}

/* Neither is anybody of ours: two such reports with different creations would never come to rest. */
static void test_strangers_are_not_passed_on(void **state) {
    struct lone *lone = *state;
    know_both(lone);
    for (int64_t i = 0; i < 10; i++)
        hear_lost(lone, "a@nowhere", i % 2, 1, "b@nowhere");
    assert_string_equal(lone_sent(lone), "");
}

static void test_dropped(void **state) {
    struct lone *lone = *state;
    know_both(lone);
    hear_lost(lone, "a@nowhere", 50, 1, "third@host");
    const char *sent = lone_sent(lone);
    assert_non_null(strstr(sent, "peer@host {lost_connection,a@nowhere,50,1,third@host}\n"));
    assert_non_null(strstr(sent, "third@host {remove_connection,me@host}\n"));
}

static void test_only_the_loss_of_a_beam_is_not_reported(void **state) {
    struct lone *lone = *state;
    for (int is_beam = 0; is_beam < 2; is_beam++) {
        know_both(lone);
        global_member_set_beam(lone->member, lone->third, is_beam);
        global_member_nodedown(lone->member, lone->third);
        assert_int_equal(strstr(lone_sent(lone), "lost_connection") == NULL, is_beam);
        global_member_nodedown(lone->member, lone->peer);
    }
}

static void fail_dials(struct lone *lone) {
    for (int i = 0; i < 6; i++)
        global_member_down(lone->member, &(hm_ref){0});
}

static void hear_of_member(struct lone *lone, const char *node) {
    LONE_HEAR(lone, true, "{new_nodes, 'peer@host', [], [], [{~a, 8}], []}", node);
}

static void answer_synced(struct lone *lone, unsigned call, const char *node) {
    assert_true(call < lone->call_count);
    hm_build *synced = hm_build_new();
    hm_put_format(synced, "['me@host', ~a]", node);
    global_member_answer(lone->member, lone->calls[call].token, lone->calls[call].to, hm_build_term(synced));
    hm_build_free(synced);
}

/* Ends a millisecond before the wait for the third node does. */
static void fail_to_reach_third(struct lone *lone) {
    lone_join(lone, false, false);
    lone_grant(lone);
    fail_dials(lone);
    lone_pass_time(lone, 6999);
    assert_int_equal(lone->disconnects, 0);
}

static void ask_about_third(struct lone *lone) {
    fail_to_reach_third(lone);
    lone_sent(lone);
    lone_pass_time(lone, 1);
    assert_string_equal(lone_sent(lone), "peer@host get_synced\n");
}

static void test_leaves_instead_of_reporting_an_unreachable_member(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    answer_synced(lone, 0, "third@host");
    assert_int_equal(lone->disconnects, 1);
    assert_null(strstr(lone_sent(lone), "lost_connection"));
}

static void test_stays_if_the_unreachable_member_connects(void **state) {
    struct lone *lone = *state;
    fail_to_reach_third(lone);
    global_member_nodeup(lone->member, lone->third);
    lone_pass_time(lone, 1);
    assert_int_equal(global_member_count(lone->member).known, 2);
}

static void test_stays_if_the_cluster_loses_the_unreachable_member(void **state) {
    struct lone *lone = *state;
    fail_to_reach_third(lone);
    hear_lost(lone, "peer@host", 50, 1, "third@host");
    lone_pass_time(lone, 1);
    assert_int_equal(global_member_count(lone->member).known, 1);
}

static void test_stays_if_no_member_names_the_unreachable_one(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    answer_synced(lone, 0, "another@host");
    assert_int_equal(lone->disconnects, 0);
    lone_assert_counts(lone, 1, 1);
}

static void test_failed_call_is_no_evidence(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    global_member_answer(lone->member, lone->calls[0].token, lone->peer, (hm_term){0});
    assert_int_equal(lone->disconnects, 0);
}

static void test_connection_overtakes_the_answer(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    global_member_nodeup(lone->member, lone->third);
    answer_synced(lone, 0, "third@host");
    assert_int_equal(lone->disconnects, 0);
}

static void test_report_overtakes_the_answer(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    hear_lost(lone, "peer@host", 50, 1, "third@host");
    answer_synced(lone, 0, "third@host");
    assert_int_equal(lone->disconnects, 0);
}

static void test_next_visit_overtakes_the_answer(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    hear_of_member(lone, "third@host");
    answer_synced(lone, 0, "third@host");
    assert_int_equal(lone->disconnects, 0);
}

static void test_next_visit_gets_the_whole_time(void **state) {
    struct lone *lone = *state;
    fail_to_reach_third(lone);
    hear_of_member(lone, "third@host");
    fail_dials(lone);
    lone_pass_time(lone, 6999);
    assert_int_equal(lone->call_count, 0);
    lone_pass_time(lone, 1);
    assert_int_equal(lone->call_count, 1);
}

static void test_asks_about_each_unreachable_member(void **state) {
    struct lone *lone = *state;
    ask_about_third(lone);
    hear_of_member(lone, "fourth@host");
    fail_dials(lone);
    lone_pass_time(lone, 7000);
    answer_synced(lone, 1, "third@host");
    assert_int_equal(lone->disconnects, 0);
    answer_synced(lone, 0, "third@host");
    assert_ptr_equal(global_member_stats(lone->member).missing, lone->third);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, lone_setup, lone_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_passed_on_once),
        TEST(test_strangers_are_not_passed_on),
        TEST(test_dropped),
        TEST(test_only_the_loss_of_a_beam_is_not_reported),
        TEST(test_leaves_instead_of_reporting_an_unreachable_member),
        TEST(test_stays_if_the_unreachable_member_connects),
        TEST(test_stays_if_the_cluster_loses_the_unreachable_member),
        TEST(test_stays_if_no_member_names_the_unreachable_one),
        TEST(test_failed_call_is_no_evidence),
        TEST(test_connection_overtakes_the_answer),
        TEST(test_report_overtakes_the_answer),
        TEST(test_next_visit_overtakes_the_answer),
        TEST(test_next_visit_gets_the_whole_time),
        TEST(test_asks_about_each_unreachable_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
