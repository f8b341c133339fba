/* How bulk data goes to a BEAM on this machine. The system reports unread bytes only for TCP sockets. */
#include "unit/dist/dist_cmocka.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "dist/connection/channel_private.h"
#include "support/raw_peer.h"
#include "support/between.h"

enum { LARGE = 4 * PACER_BATCH, FRAGMENT_HEAD = 18, HOUR_MS = 3600 * 1000 };
enum { STREAMER = 1, REPLIER = 2, FEW_MESSAGES = 500, ROUNDS = 20 };

static int connect_beam(struct pair *pair) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0), fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (void *)&address, size), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (void *)&address, &size), 0);
    assert_int_equal(connect(fd, (void *)&address, size), 0);
    int accepted = accept(listener, NULL, NULL);
    close(listener);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK) | fcntl(accepted, F_SETFL, O_NONBLOCK), 0);
    pair->b.channel = channel_accept(&pair->b.dist, accepted);
    raw_greet(pair, fd, FLAGS_OFFERED | FLAG_DIST_HDR_ATOM_CACHE, "", 0);
    return fd;
}

static void send_large(struct pair *pair) {
    static uint8_t binary[LARGE] = {'m'};
    set_be32(binary + 1, LARGE - 5);
    assert_int_equal(side_send_name(&pair->b, 1, "me", (hm_term){binary, LARGE}, NULL), 0);
    pair_settle(pair);
}

/* Reads one message, and returns its number of fragments. */
static int take_fragments(struct pair *pair, int fd) {
    static uint8_t frame[2 * LARGE];
    int count = 0;
    for (bool is_last = false; !is_last;) {
        raw_take(pair, fd, frame, 4);
        size_t size = get_be32(frame);
        if (size == 0) /* a tick */
            continue;
        assert_between(size, FRAGMENT_HEAD, sizeof frame);
        raw_take(pair, fd, frame, size);
        assert_int_equal(frame[1], count++ == 0 ? 'E' : 'F');
        is_last = get_be32(frame + FRAGMENT_HEAD - 4) == 1;
    }
    return count;
}

static void a_large_message_arrives_paced_and_unpaced(void **state) {
    (void)state;
    struct pair *pair = pair_new();
    int fd = connect_beam(pair);
    struct channel *channel = pair->b.channel;

    channel->pacer.shared_until = mono_after_ms(mono_now(), HOUR_MS);
    send_large(pair);
    assert_int_equal(channel->pacer.is_pacing, channel->unread != NULL);
    assert_int_equal(take_fragments(pair, fd), LARGE / PACER_BATCH);

    channel->pacer.shared_until = (struct mono){0};
    send_large(pair);
    assert_false(channel->pacer.is_pacing);
    assert_int_equal(take_fragments(pair, fd), LARGE / PACER_BATCH);
    close(fd);
    pair_free(pair);
}

static void send_small(struct pair *pair, uint32_t sender) {
    static const uint8_t nil[] = {'j'};
    assert_int_equal(side_send_name(&pair->b, sender, "me", (hm_term){nil, sizeof nil}, NULL), 0);
}

/* Sends as a process that obeys hm_has_room, and returns the number of messages. */
static int stream_while_room(struct pair *pair) {
    int count = 0;
    channel_note_stream(pair->b.channel, side_pid(&pair->b, STREAMER));
    channel_permit_room(pair->b.channel, side_pid(&pair->b, STREAMER));
    for (; channel_has_room(pair->b.channel, side_pid(&pair->b, STREAMER)); count++)
        send_small(pair, STREAMER);
    channel_want_room(pair->b.channel);
    return count;
}

/* Reads all that was sent, until the stream may go on. */
static void read_until_room(struct pair *pair, int fd) {
    static uint8_t bytes[PACER_BATCH];
    const struct channel *channel = pair->b.channel;
    while (recv(fd, bytes, sizeof bytes, 0) > 0 || channel->wants_room || output_pending(&channel->output))
        pair_settle(pair);
}

static void a_stream_leaves_few_messages_ahead_of_replies(void **state) {
    (void)state;
    struct pair *pair = pair_new();
    int fd = connect_beam(pair);
    struct channel *channel = pair->b.channel;
    assert_true(stream_while_room(pair) > FEW_MESSAGES);
    send_small(pair, REPLIER);
    pair_settle(pair);
    assert_int_equal(channel->pacer.shared_until.ns > 0, channel->unread != NULL);

    /* The connection stays shared, however slowly the test runs. */
    channel->pacer.shared_until = mono_after_ms(mono_now(), HOUR_MS);
    channel_want_room(channel);
    for (int read = 0; channel->unread && read < ROUNDS; read++) {
        read_until_room(pair, fd);
        int unread = 0;
        for (int attempt = 0; attempt < ROUNDS; attempt++) {
            unread += stream_while_room(pair);
            pair_settle(pair);
            poll(NULL, 0, 1); /* lets the next batch become due */
        }
        if (read > 0) /* the pacer learns the size of the messages in the first round */
            assert_between(unread, 1, FEW_MESSAGES);
    }
    close(fd);
    pair_free(pair);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_message_arrives_paced_and_unpaced),
        cmocka_unit_test(a_stream_leaves_few_messages_ahead_of_replies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
