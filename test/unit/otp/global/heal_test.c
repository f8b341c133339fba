/* What becomes of a join of which not everybody heard. */
#include "unit/otp/global/member_fixture.h"

/* He does not know us: he begins with us, then or before. */
static void test_he_never_heard(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, false);
    lone_sent(lone);
    lone_hear_init(lone, lone->third, 200);
    lone_pass_time(lone, 4999);
    assert_string_equal(lone_sent(lone), "");
    lone_pass_time(lone, 1);
    const char *sent = lone_sent(lone);
    assert_non_null(strstr(sent, "third@host {init_connect,"));
    assert_null(strstr(sent, "in_sync"));
}

static void test_he_never_heard_and_had_begun(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, true);
    lone_sent(lone);
    lone_pass_time(lone, 5000);
    const char *sent = lone_sent(lone);
    assert_non_null(strstr(sent, "third@host {init_connect,"));
    assert_null(strstr(sent, "in_sync"));
}

/* The BEAM has forgotten us, and has then taken our in_sync for the end of its session. */
static void test_the_new_session_is_ignored(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, true);
    lone_pass_time(lone, 5000);
    lone_pass_time(lone, 4999);
    assert_int_equal(lone->disconnects, 0);
    lone_pass_time(lone, 1);
    assert_int_equal(lone->disconnects, 1);
    global_member_nodedown(lone->member, lone->third);
    assert_null(strstr(lone_sent(lone), "lost_connection"));
    global_member_nodeup(lone->member, lone->third);
    assert_non_null(strstr(lone_sent(lone), "third@host {init_connect,"));
}

static void test_the_new_session_is_answered(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, true);
    lone_pass_time(lone, 5000);
    lone_hear_init(lone, lone->third, 300);
    lone_pass_time(lone, 10000);
    assert_int_equal(lone->disconnects, 0);
}

/* He knew us before, and so has nothing to say. */
static void test_no_sign_of_him(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, false);
    lone_sent(lone);
    lone_pass_time(lone, 5000);
    assert_string_equal(lone_sent(lone), LONE_IN_SYNC);
    lone_pass_time(lone, 10000);
    assert_string_equal(lone_sent(lone), "");
}

/* The news that we waited for came after all. */
static void test_he_heard_late(void **state) {
    struct lone *lone = *state;
    lone_join(lone, true, false);
    lone_hear_init(lone, lone->third, 200);
    lone_sent(lone);
    lone_pass_time(lone, 5000);
    int64_t tag = lone_tag_of(lone_sent(lone));
    LONE_HEAR(lone, false, "{init_connect_ack, 'third@host', ~i, 200}", tag);
    lone_sent(lone);
    lone_hear_in_sync(lone, true);
    assert_string_equal(lone_sent(lone), LONE_IN_SYNC);
    lone_assert_counts(lone, 2, 2);
}

/* The session that is begun again: his name is not among those of whom he is told. */
static void test_he_is_not_told_of_himself(void **state) {
    struct lone *lone = *state;
    hm_pid locker = {lone->third, 5, 0, 9};
    lone_join(lone, true, false);
    lone_hear_init(lone, lone->third, 200);
    lone_sent(lone);
    lone_pass_time(lone, 5000);
    int64_t tag = lone_tag_of(lone_sent(lone));
    LONE_HEAR(lone, false, "{init_connect_ack, 'third@host', ~i, 200}", tag);
    lone_grant(lone);
    LONE_HEAR(lone, true, "{lock_set, ~p, true, [], ~i}", locker, tag);
    lone_grant(lone);
    LONE_HEAR(lone, true, "{exchange, 'third@host', [], [], ~i}", tag);
    assert_non_null(strstr(lone_sent(lone), "third@host {resolved,me@host,[],[{peer@host,8}],"));
    LONE_HEAR(lone, true, "{resolved, 'third@host', [], [], unused, [], ~i}", tag);
    lone_grant(lone);
    lone_assert_counts(lone, 2, 2);
    lone_sent(lone);
    lone_pass_time(lone, 10000);
    assert_string_equal(lone_sent(lone), "");
}

/* We are known, and do not know: what told us of him was lost. He has to forget us, which he tells nobody, and neither do we. */
static void test_a_stranger_is_in_sync(void **state) {
    struct lone *lone = *state;
    global_member_nodeup(lone->member, lone->third);
    lone_hear_in_sync(lone, true);
    lone_sent(lone);
    lone_pass_time(lone, 4999);
    assert_string_equal(lone_sent(lone), "");
    lone_pass_time(lone, 1);
    assert_string_equal(lone_sent(lone), "third@host {remove_connection,me@host}\n");
    global_member_nodedown(lone->member, lone->third);
    assert_string_equal(lone_sent(lone), "third@host monitor_node\n");
    global_member_nodeup(lone->member, lone->third);
    assert_non_null(strstr(lone_sent(lone), "third@host {init_connect,"));
}

/* He forgot us meanwhile and begins: his loss counts again. */
static void test_a_stranger_that_begins(void **state) {
    struct lone *lone = *state;
    global_member_nodeup(lone->member, lone->third);
    lone_hear_in_sync(lone, true);
    lone_pass_time(lone, 5000);
    lone_hear_init(lone, lone->third, 200);
    lone_join(lone, false, false);
    lone_hear_in_sync(lone, true);
    lone_sent(lone);
    global_member_nodedown(lone->member, lone->third);
    const char *sent = lone_sent(lone);
    assert_non_null(strstr(sent, "peer@host {lost_connection,me@host,"));
    assert_null(strstr(sent, "monitor_node"));
}

static void test_a_stranger_of_whom_we_hear_in_time(void **state) {
    struct lone *lone = *state;
    global_member_nodeup(lone->member, lone->third);
    lone_hear_in_sync(lone, true);
    lone_join(lone, false, false);
    lone_sent(lone);
    lone_pass_time(lone, 10000);
    assert_string_equal(lone_sent(lone), "");
}

/* --connect-all false: it is in sync with everybody, and known to nobody. */
static void test_who_takes_no_part_is_left_alone(void **state) {
    struct lone *lone = *state;
    global_member_nodeup(lone->member, lone->third);
    lone_hear_in_sync(lone, false);
    lone_sent(lone);
    lone_pass_time(lone, 10000);
    assert_string_equal(lone_sent(lone), "");
    lone_assert_counts(lone, 0, 1);
}

/* Joined, and with two names of ours, of processes 50 and 51; nobody there watches the one that is not `watched`. */
static void join_with_names(struct lone *lone, uint32_t watched) {
    lone_join_directly(lone, lone_lock_both(lone, lone->peer));
    lone_register(lone, "one", (hm_pid){lone->self, 50, 0, 7});
    lone_register(lone, "two", (hm_pid){lone->self, 51, 0, 7});
    lone_sent(lone);
    lone->watched = watched;
}

/* One more, under the lock, of all our names. Until then nothing is said: what comes late is not lost. */
static void test_he_lost_our_names(void **state) {
    struct lone *lone = *state;
    join_with_names(lone, 50);
    lone_pass_time(lone, 5000);
    assert_string_equal(lone_sent(lone), "");
    lone_pass_time(lone, 5000);
    lone_grant(lone);
    const char *sent = lone_sent(lone);
    assert_non_null(strstr(sent, "peer@host {set_lock,"));
    assert_non_null(strstr(sent, "peer@host {register,one,"));
    assert_non_null(strstr(sent, "peer@host {register,two,"));
    assert_non_null(strstr(sent, "peer@host {del_lock,"));
    lone_pass_time(lone, 60000);
    assert_string_equal(lone_sent(lone), "");
}

/* He is not even asked: while a lock is set there his answer would be late, and dial us if we had been cut off. */
static void test_he_has_our_names(void **state) {
    struct lone *lone = *state;
    join_with_names(lone, 0);
    for (int i = 0; i < 10; i++) {
        lone_pass_time(lone, 5000);
        assert_string_equal(lone_sent(lone), "");
    }
}

static void test_our_names_came_late(void **state) {
    struct lone *lone = *state;
    join_with_names(lone, 50);
    lone_pass_time(lone, 5000);
    lone->watched = 0;
    lone_pass_time(lone, 5000);
    lone->watched = 50;
    lone_pass_time(lone, 60000);
    assert_string_equal(lone_sent(lone), "");
}

/* What was missing before he went says nothing of the next connection. */
static void test_he_went_without_our_names(void **state) {
    struct lone *lone = *state;
    join_with_names(lone, 50);
    lone_pass_time(lone, 5000);
    global_member_nodedown(lone->member, lone->peer);
    lone_join_directly(lone, lone_lock_both(lone, lone->peer));
    lone_pass_time(lone, 5000);
    assert_string_equal(lone_sent(lone), "");
}

/* It was unregistered while the others were being locked. */
static void test_the_name_went_meanwhile(void **state) {
    struct lone *lone = *state;
    join_with_names(lone, 51);
    lone_pass_time(lone, 5000);
    lone_pass_time(lone, 5000);
    lone_unregister(lone, "one");
    lone_sent(lone);
    lone_grant(lone);
    const char *sent = lone_sent(lone);
    assert_null(strstr(sent, "{register,one,"));
    assert_non_null(strstr(sent, "{register,two,"));
}

static void test_only_names_of_ours_count(void **state) {
    struct lone *lone = *state;
    lone->watched = 1;
    lone_join_directly(lone, lone_lock_both(lone, lone->peer));
    lone_register(lone, "his", (hm_pid){lone->peer, 50, 0, 9});
    lone_sent(lone);
    lone_pass_time(lone, 60000);
    assert_string_equal(lone_sent(lone), "");
}

/* The same the other way round: somebody asks us while the lock is set, and is cut off before it goes. */
static void test_a_late_answer_dials_nobody(void **state) {
    struct lone *lone = *state;
    hm_pid asker = {lone->peer, 70, 0, 9};
    for (int cut_off = 0; cut_off < 2; cut_off++) {
        lone->cut_off = false;
        lone_lock(lone, "set_lock");
        LONE_HEAR(lone, false, "{whereis, one, {~p, tag}}", asker);
        assert_int_equal(lone->answers, 0);
        lone->cut_off = cut_off;
        lone_lock(lone, "del_lock");
        assert_int_equal(lone->answers, !cut_off);
        lone->answers = 0;
    }
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, lone_setup, lone_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_he_never_heard),
        TEST(test_he_never_heard_and_had_begun),
        TEST(test_the_new_session_is_ignored),
        TEST(test_the_new_session_is_answered),
        TEST(test_no_sign_of_him),
        TEST(test_he_heard_late),
        TEST(test_he_is_not_told_of_himself),
        TEST(test_a_stranger_is_in_sync),
        TEST(test_a_stranger_that_begins),
        TEST(test_a_stranger_of_whom_we_hear_in_time),
        TEST(test_who_takes_no_part_is_left_alone),
        TEST(test_he_lost_our_names),
        TEST(test_he_has_our_names),
        TEST(test_our_names_came_late),
        TEST(test_he_went_without_our_names),
        TEST(test_the_name_went_meanwhile),
        TEST(test_only_names_of_ours_count),
        TEST(test_a_late_answer_dials_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
