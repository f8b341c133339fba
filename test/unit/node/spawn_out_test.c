/* Spawn replies that come too late, or that do not fit their request. */
#include "signal_fixture.h"

#include "node/spawn_out.h"

enum { LINKED = 1, MONITORED = 2 }; /* of SPAWN_REPLY */

struct seen_there {
    struct control request;
    unsigned kills, others; /* exit signals that the new process got */
};

static void on_control_there(struct side *side, struct channel *channel, const struct control *control, hm_term payload) {
    struct seen_there *seen = side->context;
    (void)channel;
    if (control->kind == CONTROL_SPAWN_REQUEST)
        seen->request = *control;
    else if (control->kind == CONTROL_EXIT2 && hm_is_atom(payload, "kill"))
        seen->kills++;
    else if (control->kind == CONTROL_EXIT || control->kind == CONTROL_EXIT2)
        seen->others++;
}

static void answer(const struct neighbours *them, const struct control *request) {
    hm_build *pid = hm_build_new();
    hm_put_pid(pid, side_pid(&them->other, 9));
    struct control reply = {.kind = CONTROL_SPAWN_REPLY, .ref = request->ref, .to = request->from, .id = MONITORED, .result = hm_build_term(pid)};
    assert_int_equal(channel_send(them->other.channel, &reply, (hm_term){0}, NULL), HM_OK);
    hm_build_free(pid);
}

/* Counts the exit signals of each kind that the new process gets when the spawn reply comes too late. */
static struct seen_there come_too_late(bool for_self) {
    static const unsigned char empty[] = {106}; /* [] */
    struct neighbours them;
    struct seen seen;
    struct seen_there there = {0};
    hm_ref ref;
    neighbours_init(&them);
    them.other.context = &there;
    them.other.on_control = on_control_there;
    neighbours_connect(&them);
    hm_process *process = fixture_process(them.node, &seen);
    const struct spawn_out_request request = {.node = them.peer,
                                              .module = "m",
                                              .function = "f",
                                              .arguments = {empty, sizeof empty},
                                              .leader = process->pid,
                                              .monitor = true,
                                              .for_self = for_self};
    assert_int_equal(spawn_out_start(process, &request, &ref), HM_OK);
    neighbours_settle();
    process_exit(process, ATOM_TERM("normal"));
    answer(&them, &there.request);
    neighbours_settle();
    assert_null(them.node->spawns);
    neighbours_fini(&them);
    seen_clear(&seen);
    return there;
}

static void what_was_for_it_alone_is_killed(void **state) {
    (void)state;
    struct seen_there there = come_too_late(true);
    assert_int_equal(there.kills, 1);
    assert_int_equal(there.others, 0);
}

static void all_else_goes_on(void **state) {
    (void)state;
    struct seen_there there = come_too_late(false);
    assert_int_equal(there.kills + there.others, 0);
}

enum { UNANSWERED = 1 };
static int spawn_result;

static void note_result(void *arg, int error, hm_pid pid, hm_term reason) {
    spawn_result = error;
}

/* Asks for a linked and monitored process. */
static hm_ref request_spawn(void) {
    static const unsigned char empty[] = {106}; /* [] */
    const struct spawn_out_request request = {.node = nodes.peer, .module = "m", .function = "f", .arguments = {empty, sizeof empty},
                                              .leader = local_pid, .link = true, .monitor = true, .on_answer = note_result};
    hm_ref ref;
    spawn_result = UNANSWERED;
    assert_int_equal(spawn_out_start(local, &request, &ref), HM_OK);
    expect_signal(CONTROL_SPAWN_REQUEST);
    return ref;
}

static void reply_arrives(hm_ref ref, uint64_t flags, hm_pid spawned) {
    hm_build *pid = hm_build_new();
    hm_put_pid(pid, spawned);
    signal_arrives((struct control){.kind = CONTROL_SPAWN_REPLY, .ref = ref, .id = flags, .result = hm_build_term(pid)});
    hm_build_free(pid);
}

static void a_refused_spawn_leaves_no_monitor(void **state) {
    signal_arrives((struct control){.kind = CONTROL_SPAWN_REPLY, .ref = request_spawn(), .result = ATOM_TERM("notsup")});
    assert_int_equal(spawn_result, HM_EFLAGS);
    assert_true(LIST_EMPTY(&local->watching));
    expect_silence();
}

static void a_reply_without_the_link_or_the_monitor_fails(void **state) {
    reply_arrives(request_spawn(), MONITORED, remote);
    assert_int_equal(spawn_result, HM_EEXIT);
    expect_signal(CONTROL_DEMONITOR);
    reply_arrives(request_spawn(), LINKED, remote);
    assert_int_equal(spawn_result, HM_EEXIT);
    expect_signal(CONTROL_EXIT);
}

static void a_reply_with_another_nodes_pid_fails(void **state) {
    reply_arrives(request_spawn(), LINKED | MONITORED, local_pid);
    assert_int_equal(spawn_result, HM_EEXIT);
}

static void a_reply_to_another_process_is_ignored(void **state) {
    hm_ref ref = request_spawn();
    signal_arrives((struct control){.kind = CONTROL_SPAWN_REPLY, .ref = ref, .to = remote, .result = ATOM_TERM("notsup")});
    reply_arrives(ref, LINKED | MONITORED, remote);
    assert_int_equal(spawn_result, HM_OK);
}

static void a_down_before_the_reply_is_ignored(void **state) {
    hm_ref ref = request_spawn();
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    expect_silence();
    reply_arrives(ref, LINKED | MONITORED, remote);
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    expect_message("DOWN", "boom");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_for_it_alone_is_killed),
        cmocka_unit_test(all_else_goes_on),
        SIGNAL_TEST(a_refused_spawn_leaves_no_monitor),
        SIGNAL_TEST(a_reply_without_the_link_or_the_monitor_fails),
        SIGNAL_TEST(a_reply_with_another_nodes_pid_fails),
        SIGNAL_TEST(a_reply_to_another_process_is_ignored),
        SIGNAL_TEST(a_down_before_the_reply_is_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
