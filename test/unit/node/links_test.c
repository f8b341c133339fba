/* Unlinking, and signals that cross an unlink. process_test.c tests links between live local processes. */
#include "signal_fixture.h"

#include "node/links.h"

static struct hm_node *node;
static struct seen a_seen, b_seen;
static hm_process *a, *b;

static int begin(void **state) {
    (void)state;
    node = fixture_new();
    a = fixture_process(node, &a_seen);
    b = fixture_process(node, &b_seen);
    return 0;
}

static int end(void **state) {
    (void)state;
    fixture_free(node);
    seen_clear(&a_seen);
    seen_clear(&b_seen);
    return 0;
}

static void end_b(const char *reason) {
    hm_build *build = hm_build_new();
    hm_put_format(build, reason);
    process_exit(b, hm_build_term(build));
    hm_build_free(build);
}

static void an_unlink_takes_back_the_exit_that_waits(void **state) {
    (void)state;
    static const char *const REASONS[] = {"killed", "{badmatch, 7}"}; /* the second has a message of its own */
    for (int i = 0; i < 4; i++) {
        a->trap_exit = i < 2;
        assert_int_equal(hm_link(a, b->pid), HM_OK);
        hm_pid other = b->pid;
        end_b(REASONS[i % 2]);
        assert_int_equal(hm_unlink(a, other), HM_OK);
        assert_int_equal(hm_unlink(a, other), HM_OK);
        fixture_run();
        assert_int_equal(a_seen.count, 0);
        assert_null(a_seen.ended);
        seen_clear(&b_seen);
        b = fixture_process(node, &b_seen);
    }
    assert_true(LIST_EMPTY(&a->links));
}

/* Several exit signals would kill the process, and one of their links is removed. */
static void the_other_links_stay(void **state) {
    (void)state;
    hm_pid first = {node->name, 77, 0, 7}, second = {node->name, 78, 0, 7};
    hm_link(a, first);
    hm_link(a, second);
    hm_unlink(a, first);
    fixture_run();
    assert_string_equal(a_seen.ended, "noproc");
}

/* The first link broke before the second was made, so its exit signal is still delivered. */
static void linked_anew_it_hears_of_both(void **state) {
    (void)state;
    hm_pid nobody = {node->name, 77, 0, 7};
    a->trap_exit = true;
    hm_link(a, nobody);
    hm_link(a, nobody);
    fixture_run();
    assert_int_equal(a_seen.count, 2);
    hm_link(a, nobody);
    hm_link(a, nobody);
    hm_unlink(a, nobody);
    fixture_run();
    assert_int_equal(a_seen.count, 3);
}

/* Unread signals are freed with the process, and leave no entry in the table (fixture_free checks that). */
static void an_end_with_signals_that_wait_leaves_nothing(void **state) {
    (void)state;
    a->trap_exit = true;
    hm_link(a, b->pid);
    hm_link(a, (hm_pid){node->name, 77, 0, 7});
    end_b("{badmatch, 7}");
    process_exit(a, ATOM_TERM("done"));
    assert_null(node->links);
}

static void a_link_to_itself_is_no_link(void **state) {
    assert_int_equal(hm_link(a, a->pid), HM_OK);
    assert_true(LIST_EMPTY(&a->links));
}

/* ---- links to another node: erl_dist_protocol, "Link Protocol" ---- */

static void link_remote(void) {
    assert_int_equal(hm_link(local, remote), HM_OK);
    expect_signal(CONTROL_LINK);
}

/* Returns the id that the peer has to acknowledge. */
static uint64_t link_and_unlink(void) {
    link_remote();
    assert_int_equal(hm_unlink(local, remote), HM_OK);
    return expect_signal(CONTROL_UNLINK).id;
}

static void remote_links_and_exits(void) {
    signal_arrives((struct control){.kind = CONTROL_LINK});
    signal_arrives((struct control){.kind = CONTROL_EXIT});
}

static void an_exit_that_crosses_an_unlink_is_ignored(void **state) {
    link_and_unlink();
    signal_arrives((struct control){.kind = CONTROL_EXIT});
    expect_silence();
}

static void an_unlinked_process_gets_no_noconnection(void **state) {
    link_and_unlink();
    neighbours_disconnect(&nodes);
    expect_silence();
}

static void an_unlinked_process_sends_no_exit(void **state) {
    link_and_unlink();
    process_exit(local, ATOM_TERM("done"));
    expect_silence();
}

static void links_are_ignored_until_the_last_unlink_is_acknowledged(void **state) {
    uint64_t first = link_and_unlink();
    uint64_t last = link_and_unlink();
    signal_arrives((struct control){.kind = CONTROL_UNLINK_ACK, .id = first});
    remote_links_and_exits();
    expect_silence();
    signal_arrives((struct control){.kind = CONTROL_UNLINK_ACK, .id = last});
    remote_links_and_exits();
    expect_message("EXIT", "boom");
}

static void a_late_acknowledgement_leaves_a_new_link(void **state) {
    uint64_t id = link_and_unlink();
    link_remote();
    signal_arrives((struct control){.kind = CONTROL_UNLINK_ACK, .id = id});
    signal_arrives((struct control){.kind = CONTROL_EXIT});
    expect_message("EXIT", "boom");
}

static void a_crossing_unlink_is_no_acknowledgement(void **state) {
    link_and_unlink();
    signal_arrives((struct control){.kind = CONTROL_UNLINK, .id = 77});
    assert_int_equal(expect_signal(CONTROL_UNLINK_ACK).id, 77);
    remote_links_and_exits();
    expect_silence();
}

static void an_unlink_of_a_dead_process_is_acknowledged(void **state) {
    process_exit(local, ATOM_TERM("done"));
    signal_arrives((struct control){.kind = CONTROL_UNLINK, .id = 77});
    assert_int_equal(expect_signal(CONTROL_UNLINK_ACK).id, 77);
}

static void an_unlink_id_is_never_zero(void **state) {
    nodes.node->next_unlink = UINT64_MAX;
    assert_int_not_equal(link_and_unlink(), 0);
}

static void the_old_unlink_has_no_acknowledgement(void **state) {
    reconnect_without(FLAG_UNLINK_ID);
    link_remote();
    signal_arrives((struct control){.kind = CONTROL_UNLINK});
    signal_arrives((struct control){.kind = CONTROL_EXIT});
    expect_silence();
    link_and_unlink();
    remote_links_and_exits();
    expect_message("EXIT", "boom");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_unlink_takes_back_the_exit_that_waits, begin, end),
        cmocka_unit_test_setup_teardown(the_other_links_stay, begin, end),
        cmocka_unit_test_setup_teardown(linked_anew_it_hears_of_both, begin, end),
        cmocka_unit_test_setup_teardown(an_end_with_signals_that_wait_leaves_nothing, begin, end),
        cmocka_unit_test_setup_teardown(a_link_to_itself_is_no_link, begin, end),
        SIGNAL_TEST(an_exit_that_crosses_an_unlink_is_ignored),
        SIGNAL_TEST(an_unlinked_process_gets_no_noconnection),
        SIGNAL_TEST(an_unlinked_process_sends_no_exit),
        SIGNAL_TEST(links_are_ignored_until_the_last_unlink_is_acknowledged),
        SIGNAL_TEST(a_late_acknowledgement_leaves_a_new_link),
        SIGNAL_TEST(a_crossing_unlink_is_no_acknowledgement),
        SIGNAL_TEST(an_unlink_of_a_dead_process_is_acknowledged),
        SIGNAL_TEST(an_unlink_id_is_never_zero),
        SIGNAL_TEST(the_old_unlink_has_no_acknowledgement),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
