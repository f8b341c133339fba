#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <unistd.h>

#include "base/platform.h"
#include "base/unshared.h"

/* Makes a socket non-blocking and close-on-exec. A program that is started before this step inherits the descriptor. */
static int set_socket_flags(int fd) {
    if (fd < 0 || (evutil_make_socket_nonblocking(fd) == 0 && evutil_make_socket_closeonexec(fd) == 0))
        return fd;
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

int platform_socket(int family, int type, int protocol) {
    unshared_begin();
    return unshared_end(set_socket_flags(socket(family, type, protocol)));
}

int platform_accept(int listener) {
    unshared_begin();
    return unshared_end(set_socket_flags(accept(listener, NULL, NULL)));
}

void platform_tcp_set_local(int fd) {
    (void)fd;
}

struct platform_unread *platform_unread_open(int fd) {
    (void)fd;
    return NULL;
}

bool platform_unread(const struct platform_unread *unread, size_t *bytes) {
    (void)unread;
    (void)bytes;
    return false;
}

void platform_unread_close(struct platform_unread *unread) {
    (void)unread;
}

/* ---- timers, with libevent ---- */

bool platform_timer_open(struct platform_timer *timer, struct event_base *base, platform_callback *due, void *arg) {
    *timer = (struct platform_timer){.event = event_new(base, -1, 0, due, arg)};
    return timer->event != NULL;
}

/* Rounds up. Otherwise the timer would fire repeatedly during the last microsecond. */
void platform_timer_set(struct platform_timer *timer, struct mono due) {
    int64_t now = mono_now().ns, us = due.ns > now ? (due.ns - now + 999) / 1000 : 0;
    enum { MAX_SECONDS = INT32_MAX / 2 }; /* libevent adds the current time, and time_t may have 32 bits */
    struct timeval wait = {.tv_sec = us / 1000000 < MAX_SECONDS ? us / 1000000 : MAX_SECONDS, .tv_usec = us % 1000000};
    if (due.ns == INT64_MAX)
        event_del(timer->event);
    else
        event_add(timer->event, &wait);
}

void platform_timer_close(struct platform_timer *timer) {
    if (timer->event)
        event_free(timer->event);
    timer->event = NULL;
}

/* ---- waking the event loop, with a pipe ---- */

static void close_both(const struct platform_wake *wake) {
    unshared_forget(wake->in);
    unshared_forget(wake->out);
    if (wake->in >= 0)
        close(wake->in);
    if (wake->out >= 0)
        close(wake->out);
}

bool platform_wake_open(struct platform_wake *wake, struct event_base *base, platform_callback *woken, void *arg) {
    int ends[2];
    wake->event = NULL;
    if (pipe(ends) != 0)
        return false;
    unshared_begin();
    wake->in = unshared_end(set_socket_flags(ends[0]));
    unshared_begin();
    wake->out = unshared_end(set_socket_flags(ends[1]));
    wake->event = wake->in < 0 || wake->out < 0 ? NULL : event_new(base, wake->in, EV_READ | EV_PERSIST, woken, arg);
    if (wake->event && event_add(wake->event, NULL) == 0)
        return true;
    if (wake->event)
        event_free(wake->event);
    wake->event = NULL;
    close_both(wake);
    return false;
}

/* The write may fail, because a full pipe wakes the loop anyway. */
void platform_wake(const struct platform_wake *wake) {
    (void)!write(wake->out, "", 1);
}

void platform_wake_taken(const struct platform_wake *wake) {
    char bytes[256];
    while (read(wake->in, bytes, sizeof bytes) == (ssize_t)sizeof bytes)
        continue;
}

void platform_wake_close(struct platform_wake *wake) {
    if (wake->event) {
        event_free(wake->event);
        close_both(wake);
    }
    wake->event = NULL;
}

/* ---- memory ---- */

void platform_huge_pages(void *pages, size_t size) {
    (void)pages;
    (void)size;
}
