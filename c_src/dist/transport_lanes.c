/*
 * A pipe there and back takes half the time of a socket of this machine, and a socket carries much at once in less. So small frames go through pipes, and
 * large ones through the socket on which the connection was made. Before each of these stands a mark in the pipe, so that frames arrive in the order in
 * which they were sent. The other end is src/hermod_lanes.erl.
 */
#include "dist/transport.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"

enum {
    SMALL_FRAME = 32 * 1024, /* with its length; the other end may think otherwise */
    MARK_SIZE = 5,           /* of no other frame; 'L', and how many bytes come through the socket */
    MARK_BYTES = 4 + MARK_SIZE,
    RUN_PARTS = 64,
};

struct lanes {
    int in, out, socket;
    /* What is read. */
    uint8_t head[MARK_BYTES]; /* of the next frame in the pipe */
    size_t head_size;
    size_t skip;       /* bytes of the pipe's frame that are still to come */
    size_t large;      /* bytes to come through the socket before the pipe goes on */
    uint8_t *kept;     /* what was read of the pipe behind a mark */
    size_t kept_start, kept_end;
    bool lost; /* there was no memory to keep it */
    /* What is written. */
    size_t left; /* of the frame that has begun */
    bool by_socket;
};

/* ---- reading ---- */

/* Looks for a mark in what came through the pipe. How many bytes there are up to its end, or all of them. */
static size_t find_mark(struct lanes *lanes, const uint8_t *bytes, size_t size) {
    size_t at = 0;
    while (at < size) {
        if (lanes->skip) {
            size_t now = lanes->skip < size - at ? lanes->skip : size - at;
            lanes->skip -= now;
            at += now;
            continue;
        }
        lanes->head[lanes->head_size++] = bytes[at++];
        if (lanes->head_size < 4)
            continue;
        uint32_t frame = get_be32(lanes->head);
        if (frame != MARK_SIZE) {
            lanes->skip = frame;
            lanes->head_size = 0;
        } else if (lanes->head_size == MARK_BYTES) {
            lanes->large = get_be32(lanes->head + 5);
            lanes->head_size = 0;
            return at;
        }
    }
    return size;
}

static ssize_t read_kept(struct lanes *lanes, uint8_t *bytes, size_t size) {
    size_t have = lanes->kept_end - lanes->kept_start;
    size_t now = find_mark(lanes, lanes->kept + lanes->kept_start, size < have ? size : have);
    memcpy(bytes, lanes->kept + lanes->kept_start, now);
    lanes->kept_start += now;
    if (lanes->kept_start == lanes->kept_end) {
        free(lanes->kept);
        lanes->kept = NULL;
    }
    return (ssize_t)now;
}

static ssize_t read_pipe(struct lanes *lanes, uint8_t *bytes, size_t size) {
    ssize_t n = read(lanes->in, bytes, size);
    if (n <= 0)
        return n;
    size_t now = find_mark(lanes, bytes, (size_t)n), rest = (size_t)n - now;
    if (rest) {
        lanes->kept = malloc(rest);
        lanes->lost = !lanes->kept;
        if (lanes->kept)
            memcpy(lanes->kept, bytes + now, rest);
        lanes->kept_start = 0;
        lanes->kept_end = rest;
    }
    return (ssize_t)now;
}

static ssize_t read_socket(struct lanes *lanes, uint8_t *bytes, size_t size) {
    ssize_t n = recv(lanes->socket, bytes, size < lanes->large ? size : lanes->large, MSG_DONTWAIT);
    if (n > 0)
        lanes->large -= (size_t)n;
    return n;
}

/* Goes from one to the other as long as there is something, since the loop watches only the one that is next. */
static ssize_t lanes_read(struct transport *transport, void *bytes, size_t size) {
    struct lanes *lanes = transport->lanes;
    size_t have = 0;
    ssize_t n;
    bool turned;
    if (lanes->lost) {
        errno = ENOMEM;
        return -1;
    }
    do {
        uint8_t *to = (uint8_t *)bytes + have;
        bool was_large = lanes->large > 0;
        n = was_large ? read_socket(lanes, to, size - have) : lanes->kept ? read_kept(lanes, to, size - have) : read_pipe(lanes, to, size - have);
        if (n > 0)
            have += (size_t)n;
        turned = was_large != (lanes->large > 0);
    } while (n > 0 && !lanes->lost && have < size && (turned || lanes->kept));
    transport->fd = lanes->large ? lanes->socket : lanes->in;
    transport->more = !lanes->large && lanes->kept;
    return have ? (ssize_t)have : n;
}

static void lanes_settle(struct transport *transport) {
    (void)transport; /* nothing is ever owed */
}

/* ---- writing ---- */

/* A place in what is to be written. */
struct place {
    const struct iovec *parts;
    int count;
    size_t offset;
};

static void go_on(struct place *place, size_t bytes) {
    while (place->count && bytes >= place->parts->iov_len - place->offset) {
        bytes -= place->parts->iov_len - place->offset;
        place->parts++;
        place->count--;
        place->offset = 0;
    }
    place->offset += bytes;
}

/* Of the frame that begins here, with its length, which lies in one piece (dist/output.h). 0: there is none. */
static size_t frame_here(const struct place *place) {
    return place->count ? 4 + (size_t)get_be32((const uint8_t *)place->parts->iov_base + place->offset) : 0;
}

/* One system call for what goes the same way: at most `most` bytes from here on. */
static ssize_t write_run(const struct lanes *lanes, struct place from, size_t most) {
    struct iovec run[RUN_PARTS];
    int count = 0;
    for (; from.count && most && count < RUN_PARTS; count++) {
        size_t size = from.parts->iov_len - from.offset;
        if (size > most)
            size = most;
        run[count] = (struct iovec){(uint8_t *)from.parts->iov_base + from.offset, size};
        most -= size;
        go_on(&from, size);
    }
    if (!lanes->by_socket)
        return count == 1 ? write(lanes->out, run->iov_base, run->iov_len) : writev(lanes->out, run, count);
    struct msghdr message = {.msg_iov = run, .msg_iovlen = (size_t)count};
    return sendmsg(lanes->socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* pipe(7): so few bytes are written as a whole, or not at all. */
static bool put_mark(const struct lanes *lanes, size_t size) {
    uint8_t mark[MARK_BYTES] = {0, 0, 0, MARK_SIZE, 'L'};
    set_be32(mark + 5, (uint32_t)size);
    return write(lanes->out, mark, sizeof mark) == sizeof mark;
}

/* The next frame, when none has begun. false: it has to wait. */
static bool begin_frame(struct lanes *lanes, const struct place *place) {
    size_t size = frame_here(place);
    if (size > SMALL_FRAME && !put_mark(lanes, size))
        return false;
    lanes->by_socket = size > SMALL_FRAME;
    lanes->left = size;
    return true;
}

/* The frame that has begun, and all small ones behind it when it goes through the pipe. */
static size_t run_from(const struct lanes *lanes, struct place place) {
    size_t run = lanes->left, next = lanes->left;
    if (lanes->by_socket)
        return run;
    for (go_on(&place, next); (next = frame_here(&place)) && next <= SMALL_FRAME; go_on(&place, next))
        run += next;
    return run;
}

/* So many bytes were written. */
static void is_written(struct lanes *lanes, struct place *place, size_t bytes) {
    while (bytes >= lanes->left) {
        bytes -= lanes->left;
        go_on(place, lanes->left);
        lanes->left = bytes ? frame_here(place) : 0;
        if (!bytes)
            return;
    }
    go_on(place, bytes);
    lanes->left -= bytes;
}

static ssize_t lanes_write(struct transport *transport, const struct iovec *parts, int count) {
    struct lanes *lanes = transport->lanes;
    struct place place = {parts, count, 0};
    size_t done = 0;
    ssize_t n = 0;
    while (place.count) {
        lanes->by_socket = lanes->by_socket && lanes->left;
        if (!lanes->left && !begin_frame(lanes, &place)) {
            n = -1;
            break;
        }
        n = write_run(lanes, place, run_from(lanes, place));
        if (n < 0)
            break;
        done += (size_t)n;
        is_written(lanes, &place, (size_t)n);
    }
    transport->write_fd = lanes->by_socket ? lanes->socket : lanes->out;
    return done ? (ssize_t)done : n;
}

/* ---- life ---- */

static void lanes_close(struct transport *transport) {
    struct lanes *lanes = transport->lanes;
    close(lanes->in);
    close(lanes->out);
    close(lanes->socket);
    free(lanes->kept);
    free(lanes);
    *transport = (struct transport){.fd = -1};
}

static const struct transport_ops lanes_ops = {"lanes", lanes_read, lanes_settle, lanes_write, lanes_close, NULL};

bool transport_lanes_init(struct transport *transport, int in, int out) {
    struct lanes *lanes = calloc(1, sizeof *lanes);
    if (!lanes)
        return false;
    *lanes = (struct lanes){.in = in, .out = out, .socket = transport->fd};
    *transport = (struct transport){.ops = &lanes_ops, .fd = in, .write_fd = out, .lanes = lanes};
    return true;
}
