#include "base/outlet.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

void outlet_ignore_signals(void) {
    static const int numbers[] = {SIGPIPE, SIGXFSZ};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        struct sigaction before;
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            (void)signal(numbers[i], SIG_IGN);
    }
}

/* Tries the descriptor's number first, because the terminal's name may not exist in a container. */
static int open_again(int fd) {
    enum { FLAGS = O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC };
    char path[PATH_MAX];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int own = open(path, FLAGS);
    if (own < 0 && ttyname_r(fd, path, sizeof path) == 0)
        own = open(path, FLAGS);
    return own;
}

void outlet_open(struct outlet *outlet, int fd) {
    struct stat is;
    outlet->fd = fd;
    outlet->own = -1;
    outlet->opened = true;
    outlet->rest_size = 0;
    outlet->terminal = isatty(fd);
    outlet->socket = fstat(fd, &is) == 0 && S_ISSOCK(is.st_mode);
    if (outlet->terminal)
        outlet->own = open_again(fd);
}

/* A terminal of another user (su, sudo) cannot be opened again. The shared descriptor is then made non-blocking during this write. */
static ssize_t write_shared(int fd, const char *text, size_t size) {
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || ((flags & O_NONBLOCK) == 0 && fcntl(fd, F_SETFL, flags | O_NONBLOCK)))
        return -1;
    ssize_t done = write(fd, text, size);
    int cause = errno;
    if ((flags & O_NONBLOCK) == 0)
        (void)fcntl(fd, F_SETFL, flags);
    errno = cause;
    return done;
}

static ssize_t write_once(const struct outlet *outlet, const char *text, size_t size) {
    struct pollfd ready = {.fd = outlet->fd, .events = POLLOUT};
    if (outlet->own >= 0)
        return write(outlet->own, text, size);
    if (outlet->terminal)
        return write_shared(outlet->fd, text, size);
    if (outlet->socket)
        return send(outlet->fd, text, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    int count = poll(&ready, 1, 0);
    if (count < 0)
        return -1;
    if (count == 0 || !(ready.revents & (POLLOUT | POLLERR | POLLHUP | POLLNVAL))) {
        errno = EAGAIN;
        return -1;
    }
    return write(outlet->fd, text, size < PIPE_BUF ? size : PIPE_BUF);
}

ssize_t outlet_write(struct outlet *outlet, const char *text, size_t size) {
    size_t done = 0;
    if (!outlet->opened)
        outlet_open(outlet, outlet->fd);
    while (done < size) {
        ssize_t now = write_once(outlet, text + done, size - done);
        if (now < 0 && errno == EINTR)
            continue;
        if (now <= 0)
            return done ? (ssize_t)done : -1;
        done += (size_t)now;
    }
    return (ssize_t)done;
}

/*
 * Removes a partly written line from a file, unless another process has appended since. The rest might never follow: the program may exit, or the
 * file may be truncated or replaced. Preserves errno.
 */
static bool outlet_take_back(const struct outlet *outlet, off_t size) {
    struct stat is;
    int cause = errno;
    off_t end = lseek(outlet->fd, 0, SEEK_CUR);
    bool gone = fstat(outlet->fd, &is) == 0 && S_ISREG(is.st_mode) && is.st_size == end && ftruncate(outlet->fd, end - size) == 0;
    if (gone)
        (void)lseek(outlet->fd, end - size, SEEK_SET);
    errno = cause;
    return gone;
}

bool outlet_finish_line(struct outlet *outlet) {
    if (!outlet->rest_size)
        return true;
    ssize_t done = outlet_write(outlet, outlet->rest, outlet->rest_size);
    if (done < 0)
        return false;
    outlet->rest_size -= (size_t)done;
    memmove(outlet->rest, outlet->rest + done, outlet->rest_size);
    errno = EAGAIN;
    return !outlet->rest_size;
}

bool outlet_line(struct outlet *outlet, const char *line, size_t size) {
    if (!outlet_finish_line(outlet))
        return false;
    ssize_t done = outlet_write(outlet, line, size);
    if (done <= 0 || ((size_t)done < size && outlet_take_back(outlet, done)))
        return false;
    outlet->rest_size = size - (size_t)done;
    memcpy(outlet->rest, line + done, outlet->rest_size);
    return true;
}

void outlet_close(struct outlet *outlet) {
    if (outlet->opened && outlet->own >= 0)
        close(outlet->own);
    outlet->opened = false;
}
