#include "cli/own_name.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/platform.h"
#include "dist/handshake/flags.h"
#include "dist/handshake/handshake_wire.h"

static bool is_ready(int fd, short events, int ms) {
    struct pollfd ready = {.fd = fd, .events = events};
    return poll(&ready, 1, ms) == 1;
}

static int connect_to(const char *host, uint16_t port, int ms) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    char service[8];
    int fd = -1;
    snprintf(service, sizeof service, "%u", port);
    if (getaddrinfo(host, service, &hints, &found))
        return -1;
    for (const struct addrinfo *at = found; at && fd < 0; at = at->ai_next) {
        int error = 0;
        socklen_t size = sizeof error;
        fd = platform_socket(at->ai_family, SOCK_STREAM, 0);
        if (fd < 0)
            continue;
        bool up = connect(fd, at->ai_addr, at->ai_addrlen) == 0 ||
                  (errno == EINPROGRESS && is_ready(fd, POLLOUT, ms) && getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0);
        if (!up) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

/* Reads one handshake message, without its length prefix. Returns its size, or -1. */
static ssize_t read_message(int fd, uint8_t *message, size_t capacity, int ms) {
    uint8_t length[2];
    size_t used = 0, size = sizeof length;
    for (uint8_t *at = length; used < size;) {
        ssize_t part = is_ready(fd, POLLIN, ms) ? recv(fd, at + used, size - used, 0) : 0;
        if (part <= 0)
            return -1;
        used += (size_t)part;
        if (at == length && used == size) {
            size = (size_t)length[0] << 8 | length[1];
            used = 0;
            at = message;
            if (size > capacity)
                return -1;
        }
    }
    return (ssize_t)size;
}

static bool introduce(int fd, const char *from) {
    struct handshake_name own = {.flags = FLAGS_OFFERED & ~FLAG_PUBLISHED, .creation = 1, .name = bytes_of(from, strlen(from))};
    struct writer out;
    writer_init(&out, (size_t)2 * HANDSHAKE_NAME_MAX);
    handshake_write_name(&out, &own);
    bool sent = !out.error && send(fd, out.at, out.size, MSG_NOSIGNAL) == (ssize_t)out.size;
    writer_fini(&out);
    return sent;
}

bool own_name_ask(const char *host, uint16_t port, const char *from, int ms, char *name, size_t capacity) {
    uint8_t message[HANDSHAKE_NAME_MAX + 64];
    enum handshake_status status;
    struct handshake_challenge challenge;
    struct bytes unused;
    uint32_t creation;
    size_t used = 0;
    int fd = connect_to(host, port, ms);
    if (fd < 0)
        return false;
    ssize_t size = introduce(fd, from) ? read_message(fd, message, sizeof message, ms) : -1;
    if (size > 0 && handshake_read_status(bytes_of(message, (size_t)size), &status, &unused, &creation) == 0 &&
        (status == STATUS_OK || status == STATUS_OK_SIMULTANEOUS) && (size = read_message(fd, message, sizeof message, ms)) > 0 &&
        handshake_read_challenge(bytes_of(message, (size_t)size), &challenge) == 0 && handshake_name_valid(challenge.name))
        used = handshake_name_utf8(challenge.name, name, capacity - 1);
    name[used] = '\0';
    close(fd);
    return used > 0;
}
