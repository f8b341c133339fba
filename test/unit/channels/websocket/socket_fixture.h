/*
 * A browser as a socket of the loopback address, in the thread of the server that it speaks to: the loop runs while it waits.
 */
#ifndef TEST_UNIT_CHANNELS_SOCKET_FIXTURE_H
#define TEST_UNIT_CHANNELS_SOCKET_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "http/address.h"

enum { WAIT_MS = 20000 };

static inline void turn(struct event_base *base) {
    struct timeval moment = {.tv_usec = 2000};
    event_base_loopexit(base, &moment);
    event_base_loop(base, EVLOOP_ONCE);
}

static inline int dial(const struct http_address *server) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(address_port(&server->at[0])), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    return fd;
}

static inline void say(int fd, const void *bytes, size_t size) {
    assert_int_equal(send(fd, bytes, size, MSG_NOSIGNAL), size);
}

/* Masked with zeros. */
static inline void say_frame(int fd, uint8_t first, const char *bytes, size_t size) {
    uint8_t frame[8 + 2000] = {first, (uint8_t)(0x80 | (size < 126 ? size : 126)), (uint8_t)(size >> 8), (uint8_t)size};
    size_t head = size < 126 ? 6 : 8;
    assert_true(size <= 2000);
    if (size < 126)
        frame[2] = frame[3] = 0;
    memcpy(frame + head, bytes, size);
    say(fd, frame, head + size);
}

static char heard[4096];

/* So many bytes, or all until the server closes. */
static inline size_t hear(struct event_base *base, int fd, size_t most) {
    struct mono begin = mono_now();
    size_t size = 0;
    while (size < most) {
        ssize_t part = recv(fd, heard + size, most - size, 0);
        if (part == 0 || (part < 0 && errno == ECONNRESET))
            break;
        if (part > 0)
            size += (size_t)part;
        else
            turn(base);
        assert_true(mono_ms_between(begin, mono_now()) < WAIT_MS);
    }
    heard[size] = '\0';
    return size;
}

#define REQUEST_OF(query, headers) \
    "GET /socket/websocket?vsn=2.0.0" query " HTTP/1.1\r\nHost: localhost:4000\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n" \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n" headers "\r\n"
#define REQUEST_WITH(headers) REQUEST_OF("", headers)
#define REQUEST REQUEST_WITH("")

static const char ANSWER[] = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                             "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n";

#endif
