/* The fragments that a BEAM on this machine gets. The system reports unread bytes only for TCP sockets. */
#include "unit/dist/dist_cmocka.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "dist/connection/channel_private.h"
#include "support/raw_peer.h"
#include "support/between.h"

enum { LARGE = 4 * PACER_BATCH, FRAGMENT_HEAD = 18, HOUR_MS = 3600 * 1000 };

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

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_message_arrives_paced_and_unpaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
