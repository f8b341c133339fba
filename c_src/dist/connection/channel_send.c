/* From a message to the bytes of its frame, in the batch that the end of the turn writes. */
#include "dist/connection/channel_private.h"

#include <assert.h>

#include "base/parts.h"
#include "dist/worker/call_socket.h"
#include "etf/tags.h"

enum {
    SCRATCH_KEPT = 4096,
    REPEAT_BYTES = 4000, /* are reserved at once: so much of a chunk may stay empty */
    FRONT_BYTES = 64,    /* of a frame before its payload, about */
    STORE_BYTES = 512,   /* copies that take less are cheaper than a stored broadcast */
};

static bool same_pid(hm_pid a, hm_pid b) {
    return a.id == b.id && a.serial == b.serial && a.node == b.node && a.creation == b.creation;
}

/* Only tuples that fit are remembered: longer names are rare. */
static void remember(struct send_memo *memo, const struct control *control, struct bytes tuple) {
    memo->size = 0;
    if (tuple.size > sizeof memo->bytes)
        return;
    memcpy(memo->bytes, tuple.at, tuple.size);
    memo->size = tuple.size;
    memo->kind = control->kind;
    memo->from = control->from;
    memo->to = control->to;
    memo->name_size = control->name.size;
    memo->prefix = memo->size - (control->kind == CONTROL_SEND ? pid_size(control->to) : control->name.size);
}

static bool same_name(const struct send_memo *memo, struct bytes name) {
    return memo->name_size == name.size && memcmp(memo->bytes + memo->prefix, name.at, name.size) == 0;
}

static size_t put_control(struct channel *channel, const struct control *control, uint8_t *out) {
    struct send_memo *memo = &channel->send_memo;
    if (control->kind == CONTROL_SEND_ALIAS) /* of one call: it won't come again */
        return control_hot_encode(control, channel->flags, out);
    if (memo->size && memo->kind == control->kind && same_pid(memo->from, control->from)) {
        bool to_pid = control->kind == CONTROL_SEND;
        if (to_pid ? same_pid(memo->to, control->to) : same_name(memo, control->name)) {
            memcpy(out, memo->bytes, memo->size);
            return memo->size;
        }
        if (to_pid) {
            memcpy(out, memo->bytes, memo->prefix);
            return memo->prefix + pid_encode(control->to, out + memo->prefix);
        }
    }
    size_t size = control_hot_encode(control, channel->flags, out);
    remember(memo, control, bytes_of(out, size));
    return size;
}

/* All of a frame that comes before the payload. */
static size_t put_hot_front(struct channel *channel, const struct control *control, size_t payload_size, uint8_t *at) {
    bool header = channel->header_mode;
    size_t head = header ? FRAME_WHOLE_HEAD : FRAME_PASS_HEAD;
    size_t size = head + put_control(channel, control, at + head);
    if (!header)
        at[size++] = ETF_VERSION;
    frame_whole_head(at, header, size - head + payload_size);
    return size;
}

static int put_hot(struct channel *channel, const struct control *control, size_t most, hm_term payload, struct block *shared) {
    assert(!block_is_in_parts(shared)); /* those are larger than FRAME_PIECE (etf/lend.c) */
    bool refer = output_refers(shared, payload.size);
    uint8_t *at = output_reserve_for(&channel->output, control->from, FRAME_WHOLE_HEAD + most + 1 + (refer ? OUTPUT_REFERENCE : payload.size));
    if (!at)
        return HM_ENOMEM;
    size_t size = put_hot_front(channel, control, payload.size, at);
    if (!refer) {
        memcpy(at + size, payload.bytes, payload.size);
        size += payload.size;
    }
    output_commit(&channel->output, size);
    if (refer)
        output_refer(&channel->output, shared, bytes_of(payload.bytes, payload.size));
    return HM_OK;
}

static int put_cold(struct channel *channel, const struct control *control, hm_term payload,
                    struct block *shared) {
    bool reason_inside;
    struct block *whole = NULL;
    if (block_is_in_parts(shared) && !(channel->flags & FLAG_EXIT_PAYLOAD)) { /* a reason may have to go inside the control tuple */
        if (!(whole = parts_join(shared)))
            return HM_ENOMEM;
        int error = put_cold(channel, control, (hm_term){whole->at, whole->size}, whole);
        block_release(whole);
        return error;
    }
    writer_reset(&channel->scratch);
    int error = control_encode(control, channel->flags, payload, &channel->scratch, &reason_inside);
    if (error)
        return error;
    struct outgoing message = {
        .sender = control->from,
        .control = bytes_of(channel->scratch.at, channel->scratch.size),
        .payload = reason_inside ? (hm_term){NULL, 0} : payload,
        .shared = shared,
    };
    error = output_message(&channel->output, &message);
    if (channel->scratch.capacity > SCRATCH_KEPT)
        writer_fini(&channel->scratch);
    return error;
}

/* What a sender holds back for want of room would stand in line, too. */
static size_t bytes_ahead(const struct channel *channel) {
    return output_pending(&channel->output) + (channel->wants_room ? ROOM_BYTES : 0);
}

static void note_queued(struct channel *channel, size_t size, size_t count) {
    for (size_t i = 0; i < count; i++)
        read_size_count(&channel->read_size, size);
    channel->stats.frames_out += count;
    coalesce_sent(&channel->coalesce);
    if (output_pending(&channel->output) > channel->dist->output_high)
        channel->busy = true;
    if (!channel->flush.queued)
        channel_write_later(channel);
    if (channel->dist->is_worker)
        worker_wait_for_vm(channel);
}

static inline void tell_pacer(struct channel *channel, hm_pid sender, size_t size, size_t count) {
    bool small = size > 0 && size <= FRAME_PIECE;
    if (channel->unread && (!small || channel->pacer.bulk_size))
        pacer_queued(&channel->pacer, sender, size, bytes_ahead(channel));
    for (size_t i = 0; channel->pacer.is_pacing && small && i < count; i++)
        pacer_spend(&channel->pacer, size);
}

int channel_send(struct channel *channel, const struct control *control, hm_term payload,
                 struct block *shared) {
    if (channel->state != CHANNEL_UP)
        return HM_ENOCONNECTION;
    if (channel->calls && call_socket_awaits(channel->calls, control))
        return call_socket_end_call(channel->calls, control, payload, shared);
    bool small = payload.size > 0 && payload.size <= FRAME_PIECE; /* and never fragmented */
    tell_pacer(channel, control->from, payload.size, 1);
    size_t hot = small ? control_hot_size(control, channel->flags) : 0;
    int error = hot ? put_hot(channel, control, hot, payload, shared) : put_cold(channel, control, payload, shared);
    if (!error)
        note_queued(channel, payload.size, 1);
    return error;
}

/* ---- messages to many ---- */

/* The receiver ends the control tuple, with or without SEND_SENDER. */
size_t channel_repeat(struct channel *channel, const struct control *sent, const hm_pid to[], size_t count, hm_term payload) {
    if (!count || to[0].node != sent->to.node || payload.size >= OUTPUT_REFER || channel->state != CHANNEL_UP)
        return 0;
    size_t hot = control_hot_size(sent, channel->flags), most = FRAME_WHOLE_HEAD + hot + 1 + payload.size, done = 0;
    if (count > REPEAT_BYTES / most)
        count = REPEAT_BYTES / most;
    uint8_t *first = hot && count ? output_reserve_for(&channel->output, sent->from, count * most) : NULL;
    if (!first)
        return 0;
    size_t front = put_hot_front(channel, sent, payload.size, first), frame = front + payload.size, tuple_end = front - !channel->header_mode;
    memcpy(first + front, payload.bytes, payload.size);
    for (uint8_t *at = first; done < count && to[done].node == sent->to.node; done++, at += frame) {
        if (done)
            memcpy(at, first, frame);
        pid_put_numbers(&to[done], at + tuple_end);
        if (channel->pacer.is_pacing)
            pacer_spend(&channel->pacer, payload.size);
    }
    output_commit(&channel->output, done * frame);
    channel->output.fanned_out += done * frame;
    note_queued(channel, payload.size, done);
    return done;
}

/* A worker stores none: it waits for its VM between the copies. */
static bool should_store(struct channel *channel, const struct channel_broadcast *broadcast) {
    size_t size = broadcast->payload.size;
    if (!output_has_bulk(&channel->output) || channel->state != CHANNEL_UP || channel->dist->is_worker || (size > FRAME_PIECE && !channel->header_mode))
        return false;
    return broadcast->receivers * (FRONT_BYTES + size) >= STORE_BYTES && output_is_in_bulk(&channel->output, broadcast->from);
}

size_t channel_broadcast(struct channel *channel, const struct channel_broadcast *broadcast, const hm_pid to[], size_t count) {
    if (!should_store(channel, broadcast) || to[0].node != channel->peer)
        return 0;
    size_t leading = 1;
    while (leading < count && to[leading].node == channel->peer)
        leading++;
    struct control control = {.kind = CONTROL_SEND, .from = broadcast->from, .to = to[0]};
    uint8_t tuple[3 * HM_ATOM_BYTES]; /* two node names, and some numbers */
    assert(control_hot_size(&control, channel->flags) <= sizeof tuple);
    struct outgoing message = {broadcast->from, bytes_of(tuple, put_control(channel, &control, tuple)), broadcast->payload, broadcast->shared};
    if (!output_broadcast(&channel->output, &message, broadcast->number, to, leading))
        return 0;
    tell_pacer(channel, broadcast->from, broadcast->payload.size, leading);
    note_queued(channel, broadcast->payload.size, leading);
    return leading;
}

bool channel_hold_back(struct channel *channel, hm_pid sender, size_t size) {
    if (size > FRAME_PIECE || channel->state != CHANNEL_UP || !output_hold_back(&channel->output, sender, FRONT_BYTES + size))
        return false;
    pacer_streams(&channel->pacer, sender);
    return true;
}

void channel_let_go(struct channel *channel, hm_pid sender) {
    size_t before = channel->output.wire_bytes;
    output_let_go(&channel->output, sender);
    if (channel->output.wire_bytes > before)
        channel_write_later(channel);
}
