/*
 * Calls that a worker gets through shared memory (base/shared_page.h). A request is handled like a frame from the socket.
 *
 * The result goes back through the page only if the worker has sent nothing else since the request. So messages arrive before their call's result.
 */
#include "base/parts.h"
#include "base/shared_page.h"
#include "dist/connection/channel_private.h"
#include "etf/tags.h"

enum { CALLS_IN_A_ROW = 256, LARGE_REQUEST = 16 * 1024 }; /* after CALLS_IN_A_ROW calls the event loop handles its other events */

/* The request is copied, because the answer overwrites it. */
static void serve(struct channel *channel) {
    struct bytes request = shared_end_take(channel->dist->shared);
    struct block *block = request.size > LARGE_REQUEST ? block_copy(request) : NULL;
    channel->has_shared_call = true;
    keep_note(&channel->dist->keep, request.size);
    message_on_frame(channel, block ? block_bytes(block) : request, block);
    block_release(block);
}

static void on_wake(evutil_socket_t fd, short what, void *arg) {
    static const struct timeval now = {0};
    struct channel *channel = arg;
    struct dist *dist = channel->dist;
    (void)fd;
    if (what & EV_READ && !shared_end_read_wake()) {
        shared_stop(channel);
        return;
    }
    for (int calls = 0; dist->shared_channel && channel->state == CHANNEL_UP && shared_end_await(dist->shared, turn_is_idle(dist->turn)); calls++) {
        if (calls == CALLS_IN_A_ROW) {
            event_add(&channel->shared_timer, &now);
            return;
        }
        turn_enter(dist->turn);
        serve(channel);
        turn_leave(dist->turn); /* sends the answer, and may free the channel */
    }
}

void shared_start(struct channel *channel) {
    struct dist *dist = channel->dist;
    dist->shared_channel = channel;
    dist->linger_us = 0; /* lingering would keep the worker from polling the page */
    event_assign(&channel->shared_event, dist->base, SHARED_WAKE_FD, EV_READ | EV_PERSIST, on_wake, channel);
    evtimer_assign(&channel->shared_timer, dist->base, on_wake, channel);
    if (event_add(&channel->shared_event, NULL) != 0)
        channel_down(channel, DOWN_MEMORY, "");
}

void shared_stop(struct channel *channel) {
    if (channel->dist->shared_channel != channel)
        return;
    channel->dist->shared_channel = NULL;
    event_del(&channel->shared_event);
    event_del(&channel->shared_timer);
}

bool shared_send(struct channel *channel, const struct control *control, hm_term payload, const struct block *block) {
    struct shared_end *end = channel->dist->shared;
    bool is_result = control->kind == CONTROL_DOWN && worker_is_call(&control->ref) && output_pending(&channel->output) == 0;
    uint8_t *to = is_result ? shared_end_reserve(end, 1 + payload.size) : NULL;
    channel->has_shared_call = false;
    if (!to) {
        shared_end_decline(end);
        return false;
    }
    *to++ = ETF_VERSION;
    for (size_t done = 0; done < payload.size;) {
        struct bytes piece = block_is_in_parts(block) ? parts_piece(block, done) : bytes_of(payload.bytes, payload.size);
        memcpy(to + done, piece.at, piece.size);
        done += piece.size;
    }
    return shared_end_answer(end, 1 + payload.size, 0);
}
