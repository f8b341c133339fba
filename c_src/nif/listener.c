#include "nif/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/platform.h"
#include "nif/fatal.h"

enum { CANDIDATES = 64, LENGTH_BYTES = 2, INDEX_BYTES = 2, SEND_BUFFER_BYTES = 4 << 20, RETRY_MS = 10 };

/* A peer that has not proved the cookie yet. */
struct candidate {
    int fd;
    size_t size;
    uint8_t bytes[LENGTH_BYTES + NIF_COOKIE_MAX_BYTES];
};

/* What a peer has to send after the length. */
struct greeting {
    size_t index_bytes;
    struct bytes secret;
};

static struct {
    int fd, spare_fd;
    struct bytes cookie;
    struct candidate candidates[CANDIDATES]; /* the oldest first */
    size_t count;
} listener;

static int private_socket(int fd) {
    if (fd >= 0) {
        fcntl(fd, F_SETFD, FD_CLOEXEC);
        fcntl(fd, F_SETFL, O_NONBLOCK);
    }
    return fd;
}

static void listener_reserve_descriptor(void) {
    listener.spare_fd = fcntl(listener.fd, F_DUPFD_CLOEXEC, 0);
}

bool nif_listener_open(const char *name, const char *cookie) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address;
    if (strlen(name) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return false;
    }
    if (name[0] == '@')
        size = platform_abstract_address(&address, name + 1);
    else
        strcpy(address.sun_path, name);
    int fd = size ? private_socket(socket(AF_UNIX, SOCK_STREAM, 0)) : -1;
    if (fd < 0)
        return false;
    if (bind(fd, (struct sockaddr *)&address, size) != 0 || listen(fd, SOMAXCONN) != 0) {
        int error = errno;
        close(fd);
        errno = error;
        return false;
    }
    listener.fd = fd;
    listener.cookie = bytes_of(cookie, strlen(cookie));
    listener_reserve_descriptor();
    return true;
}

/* ---- candidates ---- */

/* Returns the socket. Later candidates move down. */
static int candidate_remove(size_t position) {
    struct candidate *candidate = &listener.candidates[position];
    int fd = candidate->fd;
    memmove(candidate, candidate + 1, (--listener.count - position) * sizeof *candidate);
    return fd;
}

/* If the library has used up all descriptors, the peer would wait forever. The spare one serves to refuse it. */
static void candidate_refuse(void) {
    if (listener.spare_fd >= 0)
        close(listener.spare_fd);
    int fd = private_socket(accept(listener.fd, NULL, NULL));
    if (fd >= 0)
        close(fd);
    listener_reserve_descriptor();
    if (fd < 0)
        poll(NULL, 0, RETRY_MS);
}

/* A new candidate evicts the oldest, so silent peers cannot keep the VM out. */
static void candidate_accept(void) {
    int fd = private_socket(accept(listener.fd, NULL, NULL));
    if (fd >= 0) {
        if (listener.count == CANDIDATES)
            close(candidate_remove(0));
        listener.candidates[listener.count++] = (struct candidate){.fd = fd};
    } else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
        candidate_refuse();
    }
}

enum verdict { INCOMPLETE, WRONG, RIGHT };

/* Compares the secret in constant time. */
static enum verdict candidate_read(struct candidate *candidate, struct greeting greeting) {
    size_t length = greeting.index_bytes + greeting.secret.size, size = LENGTH_BYTES + length;
    ssize_t got = read(candidate->fd, candidate->bytes + candidate->size, size - candidate->size);
    if (got <= 0)
        return got < 0 && (errno == EAGAIN || errno == EINTR) ? INCOMPLETE : WRONG;
    candidate->size += (size_t)got;
    if (candidate->size >= LENGTH_BYTES && get_be16(candidate->bytes) != length)
        return WRONG;
    if (candidate->size < size)
        return INCOMPLETE;
    unsigned difference = 0;
    for (size_t i = 0; i < greeting.secret.size; i++)
        difference |= candidate->bytes[LENGTH_BYTES + greeting.index_bytes + i] ^ greeting.secret.at[i];
    return difference ? WRONG : RIGHT;
}

/* Returns the position of a candidate that has sent the greeting, or CANDIDATES if the listener was shut down. */
static size_t candidates_await(struct greeting greeting) {
    for (;;) {
        struct pollfd polled[CANDIDATES + 1];
        size_t count = listener.count;
        for (size_t i = 0; i < count; i++)
            polled[i] = (struct pollfd){.fd = listener.candidates[i].fd, .events = POLLIN};
        polled[count] = (struct pollfd){.fd = listener.fd, .events = POLLIN};
        if (poll(polled, count + 1, -1) < 0 && errno != EINTR)
            poll(NULL, 0, RETRY_MS);
        for (size_t i = count; i-- > 0;) {
            enum verdict verdict = polled[i].revents ? candidate_read(&listener.candidates[i], greeting) : INCOMPLETE;
            if (verdict == RIGHT)
                return i;
            if (verdict == WRONG)
                close(candidate_remove(i));
        }
        if (polled[count].revents & POLLHUP)
            return CANDIDATES;
        if (polled[count].revents)
            candidate_accept();
    }
}

/* With a small send buffer, a large result has to wait several times for the VM to wake up. The system may
 * grant less than we request. */
static int candidate_admit(size_t position) {
    int fd = candidate_remove(position), buffer_bytes = SEND_BUFFER_BYTES;
    fcntl(fd, F_SETFL, 0);
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    return fd;
}

/* ---- the two greetings ---- */

static bool greeting_answer(int fd, const void *text, size_t size) {
    uint8_t answer[LENGTH_BYTES + NIF_COOKIE_MAX_BYTES];
    set_be16(answer, (uint16_t)size);
    memcpy(answer + LENGTH_BYTES, text, size);
    bool is_sent = send(fd, answer, LENGTH_BYTES + size, MSG_NOSIGNAL) == (ssize_t)(LENGTH_BYTES + size);
    platform_wipe(answer, sizeof answer);
    return is_sent;
}

int nif_listener_accept_connection(void) {
    size_t position = candidates_await((struct greeting){0, listener.cookie});
    if (position == CANDIDATES)
        nif_fatal("the listener was shut down");
    int fd = candidate_admit(position);
    while (listener.count)
        close(candidate_remove(listener.count - 1));
    greeting_answer(fd, "ok", 2); /* if the VM is gone, the reader notices */
    return fd;
}

int nif_listener_accept_call_socket(uint16_t *index) {
    struct bytes first_half = bytes_of(listener.cookie.at, listener.cookie.size / 2);
    size_t position = candidates_await((struct greeting){INDEX_BYTES, first_half});
    if (position == CANDIDATES)
        return -1;
    *index = get_be16(listener.candidates[position].bytes + LENGTH_BYTES);
    return candidate_admit(position);
}

bool nif_listener_confirm_call_socket(int fd) {
    size_t half = listener.cookie.size / 2;
    return greeting_answer(fd, listener.cookie.at + half, listener.cookie.size - half);
}

/* ---- the end ---- */

bool nif_listener_interrupt(void) {
    return shutdown(listener.fd, SHUT_RDWR) == 0;
}

void nif_listener_close(void) {
    while (listener.count)
        close(candidate_remove(listener.count - 1));
    close(listener.fd);
    if (listener.spare_fd >= 0)
        close(listener.spare_fd);
    platform_wipe(&listener, sizeof listener);
}
