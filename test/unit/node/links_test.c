/* A broken link leaves nothing behind once it is unlinked. process_test.c tests links between live processes, and the suites test links to other nodes. */
#include "node_fixture.h"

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

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_unlink_takes_back_the_exit_that_waits, begin, end),
        cmocka_unit_test_setup_teardown(the_other_links_stay, begin, end),
        cmocka_unit_test_setup_teardown(linked_anew_it_hears_of_both, begin, end),
        cmocka_unit_test_setup_teardown(an_end_with_signals_that_wait_leaves_nothing, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
