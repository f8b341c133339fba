/* Which of two connection attempts between the same nodes survives. This node is n@host. */
#include "signal_fixture.h"

#include <netinet/in.h>
#include <poll.h>
#include <unistd.h>

#include "dist/handshake/handshake_wire.h"
#include "support/raw_peer.h"

enum { PATIENCE_MS = 5000 }; /* less than the setup time, which closes any attempt */

static void await_input(int fd) {
    struct pollfd watch = {.fd = fd, .events = POLLIN};
    for (int waited_ms = 0; poll(&watch, 1, 1) <= 0; waited_ms++) {
        assert_true(waited_ms < PATIENCE_MS);
        fixture_run();
    }
}

/* Reads one message of the handshake. */
static void expect_start(int fd, const char *start) {
    uint8_t message[256] = {0};
    await_input(fd);
    raw_take(&nodes.pair, fd, message, 2);
    assert_true(get_be16(message) <= sizeof message);
    raw_take(&nodes.pair, fd, message, get_be16(message));
    assert_memory_equal(message, start, strlen(start));
}

static void expect_closed(int fd) {
    char byte;
    await_input(fd);
    assert_int_equal(recv(fd, &byte, 1, 0), 0);
    close(fd);
}

/* A peer connects, and sends its name in single bytes, as a network may deliver it. Returns the peer's socket. */
static int peer_dials(const char *name, const char *expected_status) {
    int fds[2];
    struct writer out;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    channel_accept(&nodes.node->dist, fds[1]);
    writer_init(&out, 256);
    handshake_write_name(&out, &(struct handshake_name){false, FLAGS_OFFERED, 7, bytes_of(name, strlen(name))});
    for (size_t i = 0; i < out.size; i++) {
        raw_put(fds[0], out.at + i, 1);
        fixture_run();
    }
    writer_fini(&out);
    expect_start(fds[0], expected_status);
    return fds[0];
}

/* A monitor makes the node connect and send its name. Returns the peer's socket. */
static int node_dials(const char *name) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    nodes.node->dist.dial_port = ntohs(address.sin_port);
    assert_int_equal(hm_monitor(local, hm_to_name("server", names_intern(nodes.node->names, name, strlen(name))), NULL), HM_OK);
    await_input(listener);
    int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK);
    close(listener);
    expect_start(fd, "N");
    return fd;
}

static void a_greater_name_wins_a_simultaneous_connect(void **state) {
    int outgoing = node_dials("z@127.0.0.1");
    int incoming = peer_dials("z@127.0.0.1", "sok_simultaneous");
    expect_closed(outgoing);
    expect_silence();
    close(incoming);
}

static void a_smaller_name_loses_a_simultaneous_connect(void **state) {
    int outgoing = node_dials("a@127.0.0.1");
    expect_closed(peer_dials("a@127.0.0.1", "snok"));
    expect_silence();
    close(outgoing);
}

static void after_nok_monitors_wait_for_the_peers_attempt(void **state) {
    int outgoing = node_dials("z@127.0.0.1");
    raw_put(outgoing, "\0\4snok", 6);
    expect_closed(outgoing);
    expect_silence();
    close(peer_dials("z@127.0.0.1", "sok"));
    expect_message("DOWN", "noconnection");
}

static void a_new_attempt_replaces_a_stuck_one(void **state) {
    int stuck = peer_dials("a@host", "sok");
    expect_start(stuck, "N");
    int next = peer_dials("a@host", "sok");
    char byte;
    neighbours_settle();
    assert_int_equal(recv(stuck, &byte, 1, 0), 0);
    close(stuck);
    close(next);
}

static void a_wrong_cookie_replaces_no_connection(void **state) {
    static const uint8_t wrong_reply[2 + 21] = {0, 21, 'r'};
    int fd = peer_dials("b@host", "salive");
    raw_put(fd, "\0\5strue", 7);
    expect_start(fd, "N");
    raw_put(fd, wrong_reply, sizeof wrong_reply);
    expect_closed(fd);
    assert_true(neighbours_are_connected(&nodes));
}

static void the_wait_after_nok_ends_with_the_setup_time(void **state) {
    int outgoing = node_dials("z@127.0.0.1");
    nodes.node->dist.setup_ms = 1;
    raw_put(outgoing, "\0\4snok", 6);
    expect_closed(outgoing);
    for (int waited_ms = 0; !received.count && waited_ms < PATIENCE_MS; waited_ms++) {
        poll(NULL, 0, 1);
        fixture_run();
    }
    expect_message("DOWN", "noconnection");
}

static void a_replaced_connection_breaks_its_links(void **state) {
    assert_int_equal(hm_link(local, remote), HM_OK);
    expect_signal(CONTROL_LINK);
    neighbours_connect(&nodes);
    expect_message("EXIT", "noconnection");
    assert_true(neighbours_are_connected(&nodes));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        SIGNAL_TEST(a_greater_name_wins_a_simultaneous_connect),
        SIGNAL_TEST(a_smaller_name_loses_a_simultaneous_connect),
        SIGNAL_TEST(after_nok_monitors_wait_for_the_peers_attempt),
        SIGNAL_TEST(a_new_attempt_replaces_a_stuck_one),
        SIGNAL_TEST(a_wrong_cookie_replaces_no_connection),
        SIGNAL_TEST(the_wait_after_nok_ends_with_the_setup_time),
        SIGNAL_TEST(a_replaced_connection_breaks_its_links),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
