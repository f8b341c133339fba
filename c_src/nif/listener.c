#include "nif/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/platform.h"

/* Peers that have not sent the cookie yet. A new one evicts the oldest, so a silent peer cannot keep the VM out. */
enum { CANDIDATES = 16 };

struct greeting {
    uint8_t bytes[2 + NIF_COOKIE_MAX_BYTES];
    size_t size;
};

/* The flags need not be set atomically, because no other thread starts programs yet. */
static int private_socket(int fd, bool blocks) {
    if (fd >= 0) {
        fcntl(fd, F_SETFD, FD_CLOEXEC);
        fcntl(fd, F_SETFL, blocks ? 0 : O_NONBLOCK);
    }
    return fd;
}

int nif_listener_open(const char *name) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address;
    if (strlen(name) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    if (name[0] == '@')
        size = platform_abstract_address(&address, name + 1);
    else
        strcpy(address.sun_path, name);
    int fd = size ? private_socket(socket(AF_UNIX, SOCK_STREAM, 0), false) : -1;
    if (fd < 0 || (bind(fd, (struct sockaddr *)&address, size) == 0 && listen(fd, CANDIDATES) == 0))
        return fd;
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

/* Compares in constant time. */
static bool greeting_has_cookie(const struct greeting *greeting, const char *cookie, size_t size) {
    unsigned difference = get_be16(greeting->bytes) ^ (unsigned)size;
    for (size_t i = 0; i < size; i++)
        difference |= greeting->bytes[2 + i] ^ (uint8_t)cookie[i];
    return difference == 0;
}

static void candidate_close(struct pollfd *candidate) {
    if (candidate->fd >= 0)
        close(candidate->fd);
    *candidate = (struct pollfd){.fd = -1};
}

/* Returns true if the peer is the VM. */
static bool candidate_read(struct pollfd *candidate, struct greeting *greeting, const char *cookie) {
    size_t size = strlen(cookie);
    ssize_t got = read(candidate->fd, greeting->bytes + greeting->size, 2 + size - greeting->size);
    if (got > 0) {
        greeting->size += (size_t)got;
        if (greeting->size < 2 + size)
            return false;
        if (greeting_has_cookie(greeting, cookie, size) && write(candidate->fd, "\0\2ok", 4) == 4)
            return true;
    }
    candidate_close(candidate);
    return false;
}

int nif_listener_accept(int listener, const char *name, const char *cookie) {
    struct pollfd polled[CANDIDATES + 1];
    struct greeting greetings[CANDIDATES] = {0};
    int vm = -1, oldest = 0;
    for (int i = 0; i < CANDIDATES; i++)
        polled[i] = (struct pollfd){.fd = -1};
    polled[CANDIDATES] = (struct pollfd){.fd = listener, .events = POLLIN};
    while (vm < 0) {
        if (poll(polled, CANDIDATES + 1, -1) < 0) {
            if (errno != EINTR)
                return -1;
            continue;
        }
        for (int i = 0; i < CANDIDATES && vm < 0; i++) {
            if (polled[i].revents && candidate_read(&polled[i], &greetings[i], cookie)) {
                vm = polled[i].fd;
                polled[i].fd = -1;
            }
        }
        int fd = polled[CANDIDATES].revents ? private_socket(accept(listener, NULL, NULL), true) : -1;
        if (fd >= 0) {
            candidate_close(&polled[oldest]);
            polled[oldest] = (struct pollfd){.fd = fd, .events = POLLIN};
            greetings[oldest].size = 0;
            oldest = (oldest + 1) % CANDIDATES;
        }
    }
    for (int i = 0; i <= CANDIDATES; i++)
        candidate_close(&polled[i]);
    platform_wipe(greetings, sizeof greetings);
    if (name[0] != '@')
        unlink(name);
    return vm;
}
