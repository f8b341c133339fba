/* What monitoring processes on other nodes receive. */
#include "neighbour_fixture.h"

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

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_large_reason_leaves_from_where_it_lies)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
