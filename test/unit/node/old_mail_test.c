/* Whether handling a message that was queued before a disconnect reconnects to that node. */
#include "neighbour_fixture.h"

static struct neighbours them;
static hm_process *reader;
static unsigned dials, noconnections;

static bool is_dialled(void) {
    const struct peer *peer = peers_find(them.node, them.peer);
    return peer && !peer_is_up(peer) && peer_takes_signals(peer);
}

/* A connection attempt is counted, and cancelled before it opens a socket. */
static enum hm_verdict receive(hm_process *self, hm_term message) {
    hm_address there = hm_to_name("somebody", them.peer);
    if (hm_is_atom(message, "stop"))
        return HM_STOP;
    if (hm_is_atom(message, "disconnect"))
        assert_true(peers_disconnect(peers_find(them.node, them.peer)));
    if (hm_match(message, "{'DOWN', _, process, _, noconnection}"))
        noconnections++;
    else if (hm_is_atom(message, "monitor"))
        assert_int_equal(hm_monitor(self, there, NULL), HM_OK);
    else
        assert_int_equal(hm_sendf(self, there, "hello"), HM_OK);
    if (is_dialled()) {
        dials++;
        peers_disconnect(peers_find(them.node, them.peer));
    }
    return HM_CONTINUE;
}

static int setup(void **state) {
    static const struct process_class class = {.module = "reader", .receive = receive};
    (void)state;
    neighbours_init(&them);
    neighbours_connect(&them);
    assert_int_equal(process_spawn(them.node, &class, &reader), HM_OK);
    dials = noconnections = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    neighbours_fini(&them);
    return 0;
}

static void leave_behind(const char *mail) {
    process_suspend(reader);
    fixture_tell(reader, mail);
    neighbours_disconnect(&them);
}

static void read_on(void) {
    process_resume(reader);
    neighbours_settle();
}

static void any_other_process_dials(void **state) {
    (void)state;
    leave_behind("send");
    read_on();
    assert_int_equal(dials, 1);
}

static void only_later_mail_dials(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    assert_int_equal(hm_no_redial(reader), HM_OK);
    leave_behind("send");
    fixture_tell(reader, "send");
    read_on();
    assert_int_equal(dials, 1);
    assert_string_equal(them.node->losses.entries[0].log_id, "peer.no_redial");
    assert_int_equal(them.node->losses.entries[0].count, 1);
}

static void a_monitor_fires_at_once(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    leave_behind("monitor");
    read_on();
    assert_int_equal(dials, 0);
    assert_int_equal(noconnections, 1);
    assert_null(peers_find(them.node, them.peer));
}

static void nodedown_is_old_mail(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    assert_int_equal(hm_monitor_nodes(reader, true, true), HM_OK);
    neighbours_disconnect(&them);
    assert_int_not_equal(reader->handled, 0);
    assert_int_equal(dials, 0);
}

static void who_disconnects_does_not_dial_in_the_same_handler(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    fixture_tell(reader, "disconnect");
    neighbours_settle();
    assert_false(neighbours_are_connected(&them));
    assert_int_equal(dials, 0);
}

static void a_node_that_is_back_gets_old_mail(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    leave_behind("send");
    neighbours_connect(&them);
    uint64_t before = them.node->counters.messages_out;
    read_on();
    assert_int_equal(them.node->counters.messages_out, before + 1);
}

static void nothing_stays_of_a_reader_that_ends_before_its_mark(void **state) {
    (void)state;
    assert_int_equal(hm_no_redial(reader), HM_OK);
    leave_behind("stop");
    assert_non_null(peers_find(them.node, them.peer));
    read_on();
    assert_null(peers_find(them.node, them.peer));
    assert_true(LIST_EMPTY(&them.node->mail_readers));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(any_other_process_dials),
        TEST(only_later_mail_dials),
        TEST(a_monitor_fires_at_once),
        TEST(nodedown_is_old_mail),
        TEST(who_disconnects_does_not_dial_in_the_same_handler),
        TEST(a_node_that_is_back_gets_old_mail),
        TEST(nothing_stays_of_a_reader_that_ends_before_its_mark),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
