#include "support/raw_peer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <sys/socket.h>

#include "dist/handshake/handshake_wire.h"

void raw_put(int fd, const void *bytes, size_t size) {
    assert_int_equal(send(fd, bytes, size, MSG_NOSIGNAL), size);
}

void raw_take(struct pair *pair, int fd, uint8_t *bytes, size_t size) {
    while (size) {
        ssize_t n = recv(fd, bytes, size, 0);
        if (n > 0) {
            bytes += n;
            size -= (size_t)n;
        } else {
            assert_int_equal(n, -1); /* not closed */
            pair_settle(pair);
        }
    }
}

static bool b_is_up(struct pair *pair) {
    return pair->b.ups > 0;
}

void raw_greet(struct pair *pair, int fd, uint64_t flags, const void *more, size_t more_size) {
    struct handshake_name name = {false, flags, 7, bytes_of("golden@localhost", 16)};
    struct handshake_challenge challenge;
    struct handshake_reply reply = {.challenge = 1};
    struct writer out;
    uint8_t bytes[256];
    writer_init(&out, 1 << 20);
    handshake_write_name(&out, &name);
    raw_put(fd, out.at, out.size);
    raw_take(pair, fd, bytes, 5); /* ok */
    raw_take(pair, fd, bytes, 2);
    size_t size = get_be16(bytes);
    raw_take(pair, fd, bytes, size);
    assert_int_equal(handshake_read_challenge(bytes_of(bytes, size), &challenge), 0);
    handshake_digest("cookie", challenge.challenge, reply.digest);
    writer_reset(&out);
    handshake_write_reply(&out, &reply);
    writer_put(&out, more, more_size);
    raw_put(fd, out.at, out.size);
    raw_take(pair, fd, bytes, 19);
    writer_fini(&out);
    assert_true(pair_until(pair, b_is_up));
}

int raw_connect(struct pair *pair, uint64_t flags, const void *more, size_t more_size) {
    int fd = pair_raw_peer(pair);
    raw_greet(pair, fd, flags, more, more_size);
    return fd;
}
