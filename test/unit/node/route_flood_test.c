/* Which messages may overtake a large broadcast on its way to a peer. */
#include "neighbour_fixture.h"

enum { FLOOD = 20000 };

static struct neighbours them;
static struct seen flooder_saw, other_saw;
static hm_process *flooder, *other;
static int before_other; /* how many messages the peer had when the other sender's message came */

static void on_control(struct side *side, struct channel *channel, const struct control *control, hm_term payload) {
    (void)channel;
    (void)control;
    if (hm_is_atom(payload, "other"))
        before_other = side->controls - 1;
}

static int setup(void **state) {
    static hm_pid many[FLOOD];
    (void)state;
    neighbours_init(&them);
    neighbours_connect(&them);
    them.other.on_control = on_control;
    flooder = fixture_process(them.node, &flooder_saw);
    other = fixture_process(them.node, &other_saw);
    for (uint32_t i = 0; i < FLOOD; i++)
        many[i] = (hm_pid){them.peer, i + 1, 0, them.other.dist.creation};
    assert_int_equal(hm_send_many(flooder, many, FLOOD, ATOM_TERM("flood")), HM_OK);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    neighbours_fini(&them);
    seen_clear(&flooder_saw);
    seen_clear(&other_saw);
    return 0;
}

static bool other_passes(void) {
    assert_int_equal(hm_sendf(other, hm_to_name("somebody", them.peer), "other"), HM_OK);
    while (them.other.controls <= FLOOD)
        event_base_loop(fixture_base, EVLOOP_ONCE);
    return before_other < FLOOD;
}

static void a_stranger_passes(void **state) {
    (void)state;
    assert_true(other_passes());
}

static void also_when_the_sender_talks_to_itself_or_to_many(void **state) {
    (void)state;
    assert_int_equal(hm_sendf(flooder, hm_to_pid(flooder->pid), "more"), HM_OK);
    assert_int_equal(hm_send_many(flooder, &other->pid, 1, ATOM_TERM("flood")), HM_OK);
    assert_true(other_passes());
}

static void not_who_was_told(void **state) {
    (void)state;
    assert_int_equal(hm_sendf(flooder, hm_to_pid(other->pid), "done"), HM_OK);
    assert_false(other_passes());
}

static void not_who_was_answered(void **state) {
    hm_ref alias;
    (void)state;
    assert_int_equal(hm_alias(other, &alias), HM_OK);
    assert_int_equal(hm_send_alias(flooder, &alias, ATOM_TERM("done")), HM_OK);
    assert_false(other_passes());
}

static void not_after_the_sender_has_ended(void **state) {
    (void)state;
    process_exit(flooder, ATOM_TERM("normal"));
    assert_false(other_passes());
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_stranger_passes),
        TEST(also_when_the_sender_talks_to_itself_or_to_many),
        TEST(not_who_was_told),
        TEST(not_who_was_answered),
        TEST(not_after_the_sender_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
