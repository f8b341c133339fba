#include "tls_fixture.h"

#include <errno.h>
#include <event2/event.h>
#include <poll.h>
#include <sys/socket.h>
#include <time.h>

#include "dist/connection/channel_private.h"
#include "support/dist_pair.h"
#include "support/between.h"

enum { SAID = 3 << 20 };

/* What an event loop knows of a transport: it reads when the socket is readable or more is there, and writes when the socket is writable, unless the
 * transport said that it waits for the other direction. */
struct end {
    struct transport transport;
    unsigned char *said, *heard;
    size_t in, out, batch; /* out to batch: what was offered to be written, and is again, as a channel does */
    bool blocked;
    unsigned stalls; /* writes that had to wait for a read */
    const char *problem;
};

static unsigned next_random(void) {
    static unsigned seed = 7;
    seed = seed * 1664525u + 1013904223u;
    return seed >> 8;
}

static void read_some(struct end *end) {
    size_t most = 1 + next_random() % (next_random() % 4 ? 100000 : 200);
    if (most > SAID - end->in)
        most = SAID - end->in;
    if (most == 0)
        return;
    ssize_t n = end->transport.ops->read(&end->transport, end->heard + end->in, most);
    if (n >= 0)
        end->in += (size_t)n;
    else if (errno != EAGAIN)
        end->problem = end->transport.problem;
    if (end->transport.write_waits)
        end->transport.write_waits = end->blocked = false;
}

static void write_some(struct end *end) {
    struct iovec parts[8];
    int count = 0;
    end->batch += next_random() % (next_random() % 3 ? 200 : 100000);
    if (end->batch > SAID)
        end->batch = SAID;
    for (size_t at = end->out; at < end->batch; count++) {
        size_t left = end->batch - at, size = count == 7 ? left : 1 + next_random() % left;
        parts[count] = (struct iovec){end->said + at, size};
        at += size;
    }
    if (count == 0)
        return;
    ssize_t n = end->transport.ops->write(&end->transport, parts, count);
    assert_true(n >= 0 || errno == EAGAIN || end->transport.problem);
    end->out += n > 0 ? (size_t)n : 0;
    end->blocked = end->out < end->batch;
    end->stalls += end->transport.write_waits;
}

static bool is_ready(const struct end *end, short what) {
    struct pollfd fd = {.fd = end->transport.fd, .events = what};
    return poll(&fd, 1, 0) == 1 && fd.revents & what;
}

static bool turn(struct end *end) {
    bool did = false;
    if (end->transport.more || is_ready(end, POLLIN)) {
        read_some(end);
        did = true;
    }
    if (end->out < SAID && !(end->blocked && end->transport.write_waits) && is_ready(end, POLLOUT)) {
        write_some(end);
        did = true;
    }
    return did;
}

static void connect_ends(struct end ends[2], struct tls *dials, struct tls *accepts, const char *host) {
    int fds[2], small = 8192;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    for (int i = 0; i < 2; i++) {
        setsockopt(fds[i], SOL_SOCKET, SO_SNDBUF, &small, sizeof small);
        ends[i] = (struct end){.said = malloc(SAID), .heard = malloc(SAID)};
        for (size_t k = 0; k < SAID; k++)
            ends[i].said[k] = (unsigned char)((k * 2654435761u >> 13) + (size_t)i);
    }
    assert_true(transport_tls_init(&ends[0].transport, fds[0], dials, host));
    assert_true(transport_tls_init(&ends[1].transport, fds[1], accepts, NULL));
}

static void close_ends(struct end ends[2]) {
    for (int i = 0; i < 2; i++) {
        ends[i].transport.ops->close(&ends[i].transport);
        free(ends[i].said);
        free(ends[i].heard);
    }
}

static void every_byte_arrives_once(void **state) {
    const struct certificates *files = *state;
    struct tls *tls = tls_with(files->node, files->ours);
    struct end ends[2];
    connect_ends(ends, tls, tls, "host");
    assert_true(ends[0].transport.wide && ends[0].transport.greets);
    while (ends[0].in < SAID || ends[1].in < SAID) {
        bool did = turn(&ends[0]);
        did = turn(&ends[1]) || did;
        assert_true(did); /* else both would wait for ever */
        assert_null(ends[0].problem);
        assert_null(ends[1].problem);
    }
    assert_memory_equal(ends[0].heard, ends[1].said, SAID);
    assert_memory_equal(ends[1].heard, ends[0].said, SAID);
    assert_true(ends[0].stalls > 0); /* the handshake */
    assert_false(ends[0].transport.greets || ends[1].transport.greets);
    /* The end is told, as without TLS. */
    unsigned char byte;
    ends[0].transport.ops->close(&ends[0].transport);
    assert_int_equal(ends[1].transport.ops->read(&ends[1].transport, &byte, 1), 0);
    assert_null(ends[1].transport.problem);
    ends[1].transport.ops->close(&ends[1].transport);
    for (int i = 0; i < 2; i++) {
        free(ends[i].said);
        free(ends[i].heard);
    }
    tls_free(tls);
}

/* Until each side has said what it has against the other, or nothing moves. */
static void quarrel(struct end ends[2]) {
    for (bool moves = true; moves && !(ends[0].problem && ends[1].problem);) {
        moves = turn(&ends[0]);
        moves = turn(&ends[1]) || moves;
    }
}

static void who_is_not_accepted_is_told_why(void **state) {
    const struct certificates *files = *state;
    const struct {
        const char *own, *authorities, *host, *dialler_says;
    } CASES[] = {
        {files->foreign, files->ours, "host", "shows a certificate that we do not accept"},
        {files->node, files->ours, "elsewhere", "shows a certificate that is not for the host in its name"},
        {files->node, files->ours, "127.0.0.1", "shows a certificate that is not for the host in its name"},
        {files->node, files->theirs, "host", "ends the connection: "}, /* of TLS 1.3 the dialler learns last that it was refused */
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct tls *dials = tls_with(files->node, files->ours), *accepts = tls_with(CASES[i].own, CASES[i].authorities);
        struct end ends[2];
        connect_ends(ends, dials, accepts, CASES[i].host);
        quarrel(ends);
        assert_non_null(ends[0].problem);
        assert_non_null(ends[1].problem);
        if (!strstr(ends[0].problem, CASES[i].dialler_says))
            fail_msg("%s", ends[0].problem);
        close_ends(ends);
        tls_free(dials);
        tls_free(accepts);
    }
}

static void a_revoked_certificate_is_refused(void **state) {
    const struct certificates *files = *state;
    for (int revoked = 0; revoked < 2; revoked++) {
        struct tls *dials = tls_with(files->node, files->ours), *accepts = tls_with(files->node, files->listed[revoked]);
        struct end ends[2];
        connect_ends(ends, dials, accepts, "host");
        quarrel(ends);
        assert_int_equal(ends[1].problem != NULL, revoked);
        assert_int_equal(ends[0].problem != NULL, revoked);
        close_ends(ends);
        tls_free(dials);
        tls_free(accepts);
    }
}

static void who_does_not_speak_it_is_told(void **state) {
    const struct certificates *files = *state;
    struct tls *tls = tls_with(files->node, files->ours);
    for (int dials = 0; dials < 2; dials++) {
        static const unsigned char name[] = {0, 21, 'N', 0, 0, 0, 13, 7, 0xdf, 0x7f, 0xbd, 0, 0, 0, 1, 0, 6, 'a', '@', 'h', 'o', 's', 't'};
        struct transport transport;
        unsigned char bytes[100];
        int fds[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        assert_true(transport_tls_init(&transport, fds[0], tls, dials ? "host" : NULL));
        assert_int_equal(write(fds[1], name, sizeof name), sizeof name);
        ssize_t n = transport.ops->read(&transport, bytes, sizeof bytes);
        assert_true(n < 0 && errno == EPROTO);
        assert_non_null(strstr(transport.problem, "does not speak TLS"));
        transport.ops->close(&transport);
        close(fds[1]);
    }
    tls_free(tls);
}

/* Of 4 bytes, as large as it likes. */
static void a_strange_length_ends_its_connection_only(void **state) {
    static const unsigned char LENGTHS[][5] = {{0xff, 0xff, 0xff, 0xff}, {22, 3, 1, 0}, {0, 0, 0x10, 0}, {0, 0, 0, 0, 1}, {0, 0, 0, 1, 'x'}};
    const struct certificates *files = *state;
    struct tls *tls = tls_with(files->node, files->ours);
    struct pair *pair = pair_new();
    pair->b.dist.tls = tls;
    for (size_t i = 0; i < sizeof LENGTHS / sizeof *LENGTHS; i++) {
        struct transport peer;
        struct iovec part = {(void *)(uintptr_t)LENGTHS[i], sizeof *LENGTHS};
        unsigned char byte;
        pair->b.downs = 0;
        assert_true(transport_tls_init(&peer, pair_raw_peer(pair), tls, "host"));
        while (peer.ops->write(&peer, &part, 1) < 0) { /* the handshake of TLS */
            assert_int_equal(errno, EAGAIN);
            pair_settle(pair);
            assert_true(peer.ops->read(&peer, &byte, 1) < 0 && errno == EAGAIN);
        }
        assert_true(pair_until(pair, pair_b_down));
        assert_int_equal(pair->b.reason, DOWN_PROTOCOL);
        peer.ops->close(&peer);
    }
    assert_int_equal(pair->b.dist.half_open, 0);
    pair->a.dist.tls = tls;
    assert_true(pair_connect(pair));
    assert_true(pair_until(pair, pair_both_up));
    pair_free(pair);
    tls_free(tls);
}

static void when_the_certificate_ends(void **state) {
    const struct certificates *files = *state;
    struct tls *tls = tls_with(files->node, files->ours), *none = tls_with(NULL, files->ours);
    int64_t left = tls_expiry(tls) - (int64_t)time(NULL); /* they are made for an hour */
    assert_between(left, 3000, 3600);
    assert_int_equal(tls_expiry(none), 0);
    tls_free(tls);
    tls_free(none);
}

/* What TLS has read ahead is not known to the poll. It must not be read on and on for that, or nobody else is heard. */
static void a_flood_leaves_others_their_turn(void **state) {
    enum { MESSAGES = 300, BYTES = 30000, BUDGET = 64 * 1024, SOCKET = 4 << 20 };
    const struct certificates *files = *state;
    static unsigned char large[5 + BYTES] = {109, 0, 0, BYTES >> 8, BYTES & 255}; /* BINARY_EXT */
    struct tls *tls = tls_with(files->node, files->ours);
    struct pair *pair = pair_new();
    int room = SOCKET;
    pair->a.dist.tls = pair->b.dist.tls = tls;
    assert_true(pair_connect(pair));
    setsockopt(pair->a.channel->transport.fd, SOL_SOCKET, SO_SNDBUFFORCE, &room, sizeof room);
    setsockopt(pair->a.channel->transport.fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof room);
    assert_true(pair_until(pair, pair_both_up));
    for (int i = 0; i < MESSAGES; i++)
        assert_int_equal(side_send_name(&pair->a, 1, "x", (hm_term){large, sizeof large}, NULL), HM_OK);
    struct channel_stats stats;
    uint64_t before = 0;
    while (pair->b.controls < MESSAGES) {
        event_base_loop(pair->base, EVLOOP_ONCE);
        channel_stats(pair->b.channel, &stats);
        assert_true(stats.bytes_in - before <= 4 * BUDGET); /* it was all that the socket had */
        before = stats.bytes_in;
    }
    pair_free(pair);
    tls_free(tls);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_byte_arrives_once),
        cmocka_unit_test(who_is_not_accepted_is_told_why),
        cmocka_unit_test(a_revoked_certificate_is_refused),
        cmocka_unit_test(who_does_not_speak_it_is_told),
        cmocka_unit_test(a_strange_length_ends_its_connection_only),
        cmocka_unit_test(when_the_certificate_ends),
        cmocka_unit_test(a_flood_leaves_others_their_turn),
    };
    return cmocka_run_group_tests(tests, certificates_make, certificates_remove);
}
