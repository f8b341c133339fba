#include "net/listen.h"

#include <errno.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/platform.h"

/* ---- sockets ---- */

/* Closes `fd` on failure. The backlog is the kernel's limit, because after an outage all clients connect at once. */
static int listen_bind(int fd, const struct sockaddr *address, socklen_t size) {
    if (bind(fd, address, size) == 0 && listen(fd, SOMAXCONN) == 0)
        return fd;
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

int listen_tcp(union address *address, bool both_families) {
    int on = 1;
    int only_ipv6 = !both_families;
    socklen_t size = address_size(address);
    int fd = platform_socket(address->any.sa_family, SOCK_STREAM, IPPROTO_TCP);
    if (fd < 0)
        return -1;
    /* A port in TIME_WAIT may be taken again at once; one that is listened on may not. */
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (address->any.sa_family == AF_INET6)
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only_ipv6, sizeof only_ipv6);
    fd = listen_bind(fd, &address->any, size);
    if (fd >= 0)
        getsockname(fd, &address->any, &size);
    return fd;
}

int listen_unix(const char *name) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address;
    if (name[0] == '@') {
        size = platform_abstract_address(&address, name + 1);
    } else if (!*name || strlen(name) >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        size = 0;
    } else {
        memcpy(address.sun_path, name, strlen(name) + 1);
    }
    int fd = size ? platform_socket(AF_UNIX, SOCK_STREAM, 0) : -1;
    return fd < 0 ? -1 : listen_bind(fd, (struct sockaddr *)&address, size);
}

void listen_log_pause(const struct log *log, const char *id, int cause) {
    log_warn(log, id, "cannot accept (%s); trying again in %d ms: raise the limit of open files", strerror(cause), LISTEN_PAUSE_MS);
}

/* ---- accepting ---- */

static void acceptor_on_resume(evutil_socket_t fd, short what, void *arg) {
    struct acceptor *acceptor = arg;
    (void)fd;
    (void)what;
    event_add(&acceptor->readable, NULL);
}

bool acceptor_init(struct acceptor *acceptor, struct event_base *base, int fd, event_callback_fn on_waiting, void *arg) {
    acceptor->fd = fd;
    event_assign(&acceptor->readable, base, fd, EV_READ | EV_PERSIST, on_waiting, arg);
    event_assign(&acceptor->resume, base, -1, 0, acceptor_on_resume, acceptor);
    return event_add(&acceptor->readable, NULL) == 0;
}

void acceptor_fini(struct acceptor *acceptor) {
    event_del(&acceptor->readable);
    event_del(&acceptor->resume);
    close(acceptor->fd);
}

/* Without its timer, a pause would never end. */
void acceptor_pause(struct acceptor *acceptor, int64_t ms) {
    struct timeval wait = timeval_of_ms(ms);
    if (event_add(&acceptor->resume, &wait) == 0)
        event_del(&acceptor->readable);
}

int acceptor_take(struct acceptor *acceptor) {
    int fd = platform_accept(acceptor->fd);
    if (fd >= 0)
        return fd;
    int cause = errno;
    if (cause != EMFILE && cause != ENFILE && cause != ENOBUFS && cause != ENOMEM)
        return cause == EINTR || cause == ECONNABORTED ? ACCEPTOR_RETRY : ACCEPTOR_EMPTY;
    acceptor_pause(acceptor, LISTEN_PAUSE_MS);
    errno = cause;
    return ACCEPTOR_PAUSED;
}
