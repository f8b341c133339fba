/* A burst of broadcasts to two peers, whose pids alternate in the list. It arrives whole, although its copies exceed output_max. */
#include "neighbour_fixture.h"

#include "dist/handshake/flags.h"

enum { PEERS = 2, EACH = 500, ROUNDS = 60, OUTPUT_MAX = 900 * 1024 };

static struct neighbours them;
static struct side second;
static struct seen sender_saw, other_saw;
static hm_process *sender, *other;
static hm_pid pids[PEERS * EACH];
static size_t copies[PEERS], notes[PEERS];

static void on_control(struct side *side, struct channel *channel, const struct control *control, hm_term payload) {
    size_t peer = side == &second;
    uint64_t round = 0;
    (void)channel;
    if (hm_is_atom(payload, "note")) {
        assert_int_equal(copies[peer], ++notes[peer] * EACH);
        return;
    }
    assert_true(hm_match(payload, "{~u, _}", &round));
    assert_int_equal(round, copies[peer] / EACH);
    assert_int_equal(control->to.id, pids[copies[peer]++ % EACH * PEERS + peer].id);
}

static int setup(void **state) {
    int fds[2];
    (void)state;
    neighbours_init(&them);
    neighbours_connect(&them);
    side_init(&second, &them.pair, "c@host");
    second.dist.flags &= ~(FLAG_FRAGMENTS | FLAG_SEND_SENDER);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    channel_accept(&them.node->dist, fds[1]);
    second.channel = channel_connected(&second.dist, names_intern(second.dist.names, "n@host", 6), fds[0]);
    neighbours_settle();
    them.other.on_control = second.on_control = on_control;
    them.node->dist.output_max = OUTPUT_MAX;
    sender = fixture_process(them.node, &sender_saw);
    other = fixture_process(them.node, &other_saw);
    for (uint32_t i = 0; i < PEERS * EACH; i += PEERS) {
        pids[i] = (hm_pid){them.peer, i + 1, 0, them.other.dist.creation};
        pids[i + 1] = (hm_pid){names_intern(them.node->names, "c@host", 6), i + 2, 0, second.dist.creation};
    }
    memset(copies, 0, sizeof copies);
    memset(notes, 0, sizeof notes);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    side_fini(&second);
    neighbours_fini(&them);
    seen_clear(&sender_saw);
    seen_clear(&other_saw);
    return 0;
}

/* Payloads that are copied alternate with payloads that are referenced. */
static void broadcast(int round) {
    size_t size = round % 2 ? 1100 : 200;
    hm_build *build = hm_build_new();
    hm_put_tuple(build, 2);
    hm_put_format(build, "~i", (int64_t)round);
    memset(hm_put_binary_room(build, size), 'x', size);
    assert_int_equal(hm_send_many(sender, pids, sizeof pids / sizeof *pids, hm_build_term(build)), HM_OK);
    hm_build_free(build);
}

static void send_notes(hm_process *from) {
    for (int peer = 0; peer < PEERS; peer++)
        assert_int_equal(hm_sendf(from, hm_to_pid(pids[peer]), "note"), HM_OK);
}

static void assert_all_arrive(int each) {
    assert_true(hm_is_busy(them.node, them.peer));
    assert_false(hm_has_room(other, them.peer));
    while (them.other.controls < each || second.controls < each) {
        event_base_loop(fixture_base, EVLOOP_ONCE);
        assert_int_equal(them.node->dist.counters.over_output, 0);
    }
    assert_int_equal(them.node->counters.messages_out, PEERS * each);
    assert_false(hm_is_busy(them.node, them.peer));
    assert_true(hm_has_room(other, them.peer));
}

static void the_senders_other_messages_keep_their_place(void **state) {
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        broadcast(round);
        send_notes(sender);
    }
    assert_all_arrive(ROUNDS * (EACH + 1));
}

static void a_notified_process_does_not_overtake(void **state) {
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        broadcast(round);
        assert_int_equal(hm_sendf(sender, hm_to_pid(other->pid), "done"), HM_OK);
        send_notes(other);
    }
    assert_all_arrive(ROUNDS * (EACH + 1));
}

static void the_sender_may_exit(void **state) {
    (void)state;
    for (int round = 0; round < ROUNDS; round++)
        broadcast(round);
    process_exit(sender, ATOM_TERM("normal"));
    assert_all_arrive(ROUNDS * EACH);
}

static void the_stored_messages_still_count(void **state) {
    (void)state;
    for (int round = 0; round < OUTPUT_MAX / 600; round++)
        broadcast(round);
    neighbours_settle();
    assert_int_equal(them.node->dist.counters.over_output, PEERS);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_senders_other_messages_keep_their_place, setup, teardown),
        cmocka_unit_test_setup_teardown(a_notified_process_does_not_overtake, setup, teardown),
        cmocka_unit_test_setup_teardown(the_sender_may_exit, setup, teardown),
        cmocka_unit_test_setup_teardown(the_stored_messages_still_count, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
