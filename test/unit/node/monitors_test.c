/* Monitors between nodes. */
#include "signal_fixture.h"

enum { SIZE = 2 * 1000 * 1000 }; /* more than a socket takes at once */

/* Exits with a reason that is stored in a block. */
static enum hm_verdict receive(hm_process *self, hm_term message) {
    (void)message;
    process_take_reason(self, block_hold(self->data));
    return HM_STOP;
}

static const struct process_class class = {.module = "m", .receive = receive};

static void a_large_reason_leaves_from_where_it_lies(void **state) {
    struct neighbours them;
    (void)state;
    neighbours_init(&them);
    neighbours_connect(&them);
    struct block *reason = block_new(SIZE);
    assert_non_null(reason);
    memset(reason->at, 'x', SIZE);
    reason->at[0] = 109; /* BINARY_EXT */
    set_be32(reason->at + 1, SIZE - 5);

    hm_process *process;
    assert_int_equal(process_spawn(them.node, &class, &process), HM_OK);
    process->data = reason;
    hm_pid pid = process->pid;
    struct control monitor = {.kind = CONTROL_MONITOR,
                              .from = side_pid(&them.other, 9),
                              .to = {them.name, pid.id, pid.serial, pid.creation},
                              .ref = {.node = them.other.dist.self, .words = 3, .id = {1, 2, 3}}};
    assert_int_equal(channel_send(them.other.channel, &monitor, (hm_term){0}, NULL), HM_OK);
    neighbours_settle();
    assert_false(LIST_EMPTY(&process->watched_by));

    fixture_tell(process, "go");
    while (process_lookup(them.node, pid))
        event_base_loop(fixture_base, EVLOOP_ONCE | EVLOOP_NONBLOCK); /* one round */
    assert_true(reason->references > 1); /* the queued output holds it */
    them.other.controls = 0;
    while (!them.other.controls)
        event_base_loop(fixture_base, EVLOOP_ONCE);
    assert_int_equal(them.other.control.kind, CONTROL_DOWN);
    assert_true(bytes_equal(block_bytes(them.other.payload), block_bytes(reason)));
    assert_int_equal(reason->references, 1);
    block_release(reason);
    neighbours_fini(&them);
}

static void a_down_that_crosses_a_demonitor_is_ignored(void **state) {
    hm_ref ref;
    assert_int_equal(hm_monitor(local, hm_to_pid(remote), &ref), HM_OK);
    expect_signal(CONTROL_MONITOR);
    hm_demonitor(local, &ref);
    expect_signal(CONTROL_DEMONITOR);
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    expect_silence();
}

static void a_monitor_fires_once(void **state) {
    hm_ref ref;
    assert_int_equal(hm_monitor(local, hm_to_pid(remote), &ref), HM_OK);
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    expect_message("DOWN", "boom");
}

static void only_its_owner_removes_a_monitor(void **state) {
    struct seen other_seen;
    hm_process *other = fixture_process(nodes.node, &other_seen);
    hm_ref ref;
    assert_int_equal(hm_monitor(local, hm_to_pid(remote), &ref), HM_OK);
    hm_demonitor(other, &ref);
    process_exit(other, ATOM_TERM("normal"));
    seen_clear(&other_seen);
    signal_arrives((struct control){.kind = CONTROL_DEMONITOR, .ref = ref});
    signal_arrives((struct control){.kind = CONTROL_DOWN, .ref = ref});
    expect_message("DOWN", "boom");
}

static void a_repeated_reference_is_one_monitor(void **state) {
    struct control monitor = {.kind = CONTROL_MONITOR, .ref = {.node = nodes.peer, .words = 3, .id = {1, 2, 3}}};
    signal_arrives(monitor);
    signal_arrives(monitor);
    process_exit(local, ATOM_TERM("done"));
    expect_signal_with_reason(CONTROL_DOWN, "done");
}

/* A C node that uses ei is such a peer. */
static void a_peer_without_monitors_still_causes_noconnection(void **state) {
    reconnect_without(FLAG_DIST_MONITOR | FLAG_DIST_MONITOR_NAME);
    assert_int_equal(hm_monitor(local, hm_to_pid(remote), NULL), HM_OK);
    expect_silence();
    neighbours_disconnect(&nodes);
    expect_message("DOWN", "noconnection");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_reason_leaves_from_where_it_lies),
        SIGNAL_TEST(a_down_that_crosses_a_demonitor_is_ignored),
        SIGNAL_TEST(a_monitor_fires_once),
        SIGNAL_TEST(only_its_owner_removes_a_monitor),
        SIGNAL_TEST(a_repeated_reference_is_one_monitor),
        SIGNAL_TEST(a_peer_without_monitors_still_causes_noconnection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
