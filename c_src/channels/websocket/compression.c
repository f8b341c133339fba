#include "channels/websocket/compression.h"

#include "channels/websocket/deferred.h"
#include "channels/websocket/deflate.h"
#include "channels/websocket/outbox.h"

enum {
    MIN_BYTES = 256,            /* a shorter frame gains too little; control frames are shorter */
    MAX_BYTES = 1024 * 1024,    /* a longer one would stall the node */
    BURST_MS = 100,             /* how far compression may be ahead of its half of the time */
    OVERLOAD_MS = 1000,         /* long, so that a lasting burst leaves most of the time for its backlog */
    BEHIND_BYTES = 256 * 1024,  /* takes 7 s at 300 kbit/s, of the 30 s that phoenix.js waits for a heartbeat's reply */
};

/* ---- time ---- */

void compression_charge(struct websocket_family *family, struct mono start) {
    struct mono now = mono_now();
    struct mono repaid = family->compression_repaid.ns > start.ns ? family->compression_repaid : start;
    repaid.ns += 2 * (now.ns - start.ns);
    if (mono_ms_between(now, repaid) >= BURST_MS) {
        family->overload_end = mono_after_ms(now, OVERLOAD_MS);
        repaid = now;
    }
    family->compression_repaid = repaid;
}

static bool compression_is_overloaded(const struct websocket_family *family) {
    return mono_now().ns < family->overload_end.ns;
}

/* ---- frames ---- */

/* The frame has at least MIN_BYTES, so its length takes two or eight further bytes. */
static struct bytes frame_payload(const struct block *frame) {
    enum { LONG_LENGTH = 127 };
    size_t head = frame->at[1] == LONG_LENGTH ? 10 : 4;
    return bytes_of(frame->at + head, frame->size - head);
}

/* Returns the frame itself if it does not shrink, or without memory. */
static struct block *frame_compress(struct block *frame) {
    enum { OPCODE = 0x0f, BINARY = 2, RSV1 = 0x40 };
    struct bytes payload = frame_payload(frame);
    struct writer out;
    writer_init(&out, payload.size);
    int error = deflate_compress(payload, &out);
    struct block *compressed = error ? NULL : websocket_frame((frame->at[0] & OPCODE) == BINARY, bytes_of(out.at, out.size));
    writer_fini(&out);
    if (!compressed)
        return block_hold(frame);
    compressed->at[0] |= RSV1;
    return compressed;
}

static bool frame_barely_shrinks(struct compression_frame *frame) {
    if (!frame->is_sampled)
        frame->barely_shrinks = deflate_barely_shrinks(frame_payload(frame->plain));
    frame->is_sampled = true;
    return frame->barely_shrinks;
}

static struct compression_frame *frame_shared(struct compression_frame *frame) {
    return frame->deferred ? &frame->deferred->frame : frame;
}

/* ---- the decision ---- */

enum form { FORM_UNCHANGED, FORM_COMPRESSED, FORM_UNCOMPRESSED, FORM_COMPRESSED_LATER };

static enum form form_choose(struct websocket *socket, struct compression_frame *frame, bool is_overloaded) {
    if (!socket->deflates || socket->end || frame->plain->size < MIN_BYTES || frame->plain->size > MAX_BYTES)
        return FORM_UNCHANGED;
    if (frame->compressed || !is_overloaded || !outbox_can_exempt(socket))
        return FORM_COMPRESSED;
    if (frame->recipients >= COMPRESSION_MANY)
        return frame_barely_shrinks(frame) ? FORM_UNCOMPRESSED : FORM_COMPRESSED;
    return outbox_unreceived_bytes(socket) + frame->plain->size <= BEHIND_BYTES || frame_barely_shrinks(frame) ? FORM_UNCOMPRESSED : FORM_COMPRESSED_LATER;
}

static void form_send(struct websocket *socket, struct compression_frame *frame, enum form form) {
    if (form == FORM_UNCHANGED) {
        websocket_send(socket, frame->plain);
    } else if (form == FORM_UNCOMPRESSED) {
        websocket_send_uncompressed(socket, frame->plain);
    } else {
        if (!frame->compressed) {
            struct mono start = mono_now();
            frame->compressed = frame_compress(frame->plain);
            compression_charge(socket->family, start);
        }
        websocket_send(socket, frame->compressed);
    }
}

/* ---- sending ---- */

/* Deferred frames are a backlog, so they count as an overload. Otherwise a fast browser would wait for their compression. */
static void compression_send_oldest(struct websocket *socket) {
    struct deferred_frame *oldest = deferred_take(socket);
    form_send(socket, &oldest->frame, form_choose(socket, &oldest->frame, true));
    deferred_release(oldest);
    if (socket->close_code && !socket->deferred)
        websocket_finish(socket, WEBSOCKET_CLOSED, socket->close_code);
}

bool compression_send_deferred(struct websocket_family *family) {
    struct mono end = mono_after_ms(mono_now(), COMPRESSION_SLICE_MS);
    struct websocket *socket;
    while ((socket = deferred_next_socket(family)) && mono_now().ns < end.ns)
        compression_send_oldest(socket);
    return socket != NULL;
}

/* Without room, the browser's queue must not grow. */
static void compression_make_room(struct websocket *socket, size_t frame_bytes) {
    size_t before = socket->deferred_bytes;
    while (socket->deferred_bytes && !outbox_can_exempt(socket) && before - socket->deferred_bytes < frame_bytes + DEFERRED_ENTRY_BYTES)
        compression_send_oldest(socket);
}

void compression_send(struct websocket *socket, struct compression_frame *frame) {
    if (socket->close_code)
        return;
    compression_make_room(socket, frame->plain->size);
    enum form form = FORM_COMPRESSED_LATER;
    if (!socket->deferred_bytes)
        form = form_choose(socket, frame_shared(frame), socket->deflates && compression_is_overloaded(socket->family));
    if (form != FORM_COMPRESSED_LATER)
        form_send(socket, frame_shared(frame), form);
    else if (!deferred_add(socket, frame))
        websocket_finish(socket, WEBSOCKET_MEMORY, 0);
}

void compression_frame_fini(struct compression_frame *frame) {
    block_release(frame->plain);
    block_release(frame->compressed);
    deferred_release(frame->deferred);
}
