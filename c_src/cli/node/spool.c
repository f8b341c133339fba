#include "cli/node/spool.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include <event2/buffer.h>
#include <event2/event.h>

#include "base/outlet.h"

enum { NOTICE_BYTES = 64 * 1024 };

struct spool {
    struct outlet outlet;
    struct evbuffer *waiting;
    struct event *writable;
    const struct spool_events *events;
    void *arg;
    size_t limit_bytes;   /* 0: none */
    size_t longest_bytes; /* the longest line since the buffer was last empty */
    uint64_t dropped;     /* lines dropped in the current gap */
    int error;
};

static size_t spool_used(const struct spool *spool) {
    size_t size = evbuffer_get_length(spool->waiting);
    return size > spool->longest_bytes ? size - spool->longest_bytes : 0;
}

static void spool_end_gap(struct spool *spool) {
    uint64_t lines = spool->dropped;
    spool->dropped = 0;
    if (lines && spool->events->dropped)
        spool->events->dropped(spool->arg, lines);
}

static void spool_fail(struct spool *spool, int error) {
    spool->error = error;
    evbuffer_drain(spool->waiting, evbuffer_get_length(spool->waiting));
    if (spool->events->failed)
        spool->events->failed(spool->arg);
}

/* Writes what the descriptor takes now. Returns whether something still waits. */
static bool spool_write(struct spool *spool) {
    while (evbuffer_get_length(spool->waiting)) {
        size_t size = evbuffer_get_contiguous_space(spool->waiting);
        ssize_t done = outlet_write(&spool->outlet, (const char *)evbuffer_pullup(spool->waiting, (ssize_t)size), size);
        if (done > 0)
            evbuffer_drain(spool->waiting, (size_t)done);
        else if (errno == EAGAIN)
            return true;
        else
            spool_fail(spool, errno ? errno : EIO);
    }
    spool->longest_bytes = 0;
    return false;
}

static void spool_advance(struct spool *spool) {
    if (spool_write(spool))
        event_add(spool->writable, NULL);
    if (spool_used(spool) <= spool->limit_bytes / 2)
        spool_end_gap(spool);
}

static void spool_on_writable(evutil_socket_t fd, short what, void *arg) {
    (void)fd;
    (void)what;
    spool_advance(arg);
}

struct spool *spool_new(struct event_base *base, int fd, const struct spool_events *events, void *arg) {
    struct spool *spool = calloc(1, sizeof *spool);
    if (!spool)
        return NULL;
    spool->outlet.fd = fd;
    spool->events = events;
    spool->arg = arg;
    spool->waiting = evbuffer_new();
    spool->writable = event_new(base, fd, EV_WRITE, spool_on_writable, spool);
    if (spool->waiting && spool->writable)
        return spool;
    spool_free(spool);
    return NULL;
}

void spool_bound(struct spool *spool, size_t limit_bytes) {
    spool->limit_bytes = limit_bytes;
}

void spool_put(struct spool *spool, const char *text, size_t size) {
    if (spool->error)
        return;
    if (spool->dropped || (spool->limit_bytes && spool_used(spool) >= spool->limit_bytes)) {
        if (spool->dropped++ == 0 && spool->events->full)
            spool->events->full(spool->arg);
    } else if (evbuffer_add(spool->waiting, text, size)) {
        spool_fail(spool, ENOMEM);
    } else if (size > spool->longest_bytes) {
        spool->longest_bytes = size;
    }
    spool_advance(spool);
}

void spool_put_notice(struct spool *spool, const char *text, size_t size) {
    /* The line that filled the spool may have passed the bound by its own length. */
    if (spool->error || (spool->limit_bytes && spool_used(spool) >= spool->limit_bytes + spool->longest_bytes + NOTICE_BYTES))
        return;
    if (evbuffer_add(spool->waiting, text, size) == 0 && spool_write(spool))
        event_add(spool->writable, NULL);
}

int spool_flush(struct spool *spool) {
    struct pollfd ready = {.fd = spool->outlet.fd, .events = POLLOUT};
    spool_end_gap(spool);
    while (spool_write(spool))
        if (poll(&ready, 1, -1) < 0 && errno != EINTR)
            spool_fail(spool, errno);
    return spool->error;
}

void spool_free(struct spool *spool) {
    if (!spool)
        return;
    if (spool->writable)
        event_free(spool->writable);
    if (spool->waiting)
        evbuffer_free(spool->waiting);
    outlet_close(&spool->outlet);
    free(spool);
}
