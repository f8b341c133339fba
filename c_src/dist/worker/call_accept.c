/* A peer becomes the call socket by sending the first half of the cookie. The worker answers with the rest. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "dist/worker/call_private.h"

enum { LENGTH_BYTES = 2, INDEX_BYTES = 2, HEAD_BYTES = LENGTH_BYTES + INDEX_BYTES };

struct call_peer {
    TAILQ_ENTRY(call_peer) link;
    struct call_socket *calls;
    struct event event;
    size_t received, size;
    uint8_t greeting[];
};

static struct bytes cookie_of(const struct call_socket *calls) {
    const struct dist *dist = calls->channel->dist;
    const char *cookie = dist->events->cookie(dist->arg, calls->channel->peer);
    return bytes_of(cookie, strlen(cookie));
}

/* Returns the peer's socket. */
static int peer_free(struct call_socket *calls, struct call_peer *peer) {
    int fd = event_get_fd(&peer->event);
    event_del(&peer->event);
    TAILQ_REMOVE(&calls->peers, peer, link);
    calls->peer_count--;
    free(peer);
    return fd;
}

/* Takes the same time wherever the cookies differ. */
static bool peer_is_vm(const struct call_peer *peer, struct bytes cookie) {
    volatile unsigned difference = get_be16(peer->greeting + LENGTH_BYTES); /* the only index is 0 */
    for (size_t i = HEAD_BYTES; i < peer->size; i++)
        difference |= (unsigned)(peer->greeting[i] ^ cookie.at[i - HEAD_BYTES]);
    return difference == 0;
}

static bool send_proof(int fd, struct bytes cookie) {
    size_t half = cookie.size / 2, rest = cookie.size - half;
    uint8_t length[LENGTH_BYTES];
    set_be16(length, (uint16_t)rest);
    struct iovec parts[] = {{length, sizeof length}, {(void *)(uintptr_t)(cookie.at + half), rest}};
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    return sendmsg(fd, &message, MSG_NOSIGNAL) == (ssize_t)(sizeof length + rest);
}

/* Returns false if the peer has closed, or sends something other than a greeting. */
static bool peer_read(struct call_peer *peer, int fd) {
    ssize_t count = recv(fd, peer->greeting + peer->received, peer->size - peer->received, 0);
    if (count <= 0)
        return count < 0 && (errno == EAGAIN || errno == EINTR);
    peer->received += (size_t)count;
    return peer->received < LENGTH_BYTES || get_be16(peer->greeting) == peer->size - LENGTH_BYTES;
}

/* A function may have blocked the loop for longer than the timeout, so a timeout also reads first. */
static void peer_on_event(evutil_socket_t fd, short what, void *arg) {
    struct call_peer *peer = arg;
    struct call_socket *calls = peer->calls;
    struct bytes cookie = cookie_of(calls);
    bool is_valid = peer_read(peer, fd), is_whole = peer->received == peer->size;
    if (is_valid && !is_whole && (what & EV_READ))
        return;
    if (is_valid && is_whole && peer_is_vm(peer, cookie) && calls->state == CALL_NO_SOCKET &&
        send_proof(fd, cookie))
        call_socket_open(calls, peer_free(calls, peer));
    else
        close(peer_free(calls, peer));
}

/* At the limit the oldest peer is closed, so that silent peers can't lock the VM out. */
void call_socket_accept(struct call_socket *calls, int fd) {
    size_t size = calls ? HEAD_BYTES + cookie_of(calls).size / 2 : 0;
    struct call_peer *peer = calls ? calloc(1, sizeof *peer + size) : NULL;
    if (!peer) {
        close(fd);
        return;
    }
    struct dist *dist = calls->channel->dist;
    struct timeval limit = timeval_of_ms(dist->setup_ms);
    peer->calls = calls;
    peer->size = size;
    TAILQ_INSERT_TAIL(&calls->peers, peer, link);
    calls->peer_count++;
    event_assign(&peer->event, dist->base, fd, EV_READ | EV_PERSIST, peer_on_event, peer);
    if (event_add(&peer->event, &limit) != 0) {
        close(peer_free(calls, peer));
    } else if (calls->peer_count > dist->max_half_open) {
        dist->counters.half_open++;
        close(peer_free(calls, TAILQ_FIRST(&calls->peers)));
    }
}

void call_accept_stop(struct call_socket *calls) {
    for (struct call_peer *peer = TAILQ_FIRST(&calls->peers), *next; peer; peer = next) {
        next = TAILQ_NEXT(peer, link);
        close(peer_free(calls, peer));
    }
}
