/*
 * channels/websocket/deferred: the frames that wait for channels/websocket/compression, in one queue for each browser.
 *
 * A broadcast is stored once, and counts once for the exempt bytes of the family's pool. One thread.
 */
#ifndef HM_CHANNELS_WEBSOCKET_DEFERRED_H
#define HM_CHANNELS_WEBSOCKET_DEFERRED_H

#include "channels/websocket/compression.h"
#include "channels/websocket/websocket.h"

/* What a frame counts beyond its size. */
enum { DEFERRED_ENTRY_BYTES = 160 };

struct deferred_frame {
    struct compression_frame frame;
    struct frame_pool *pool;
    size_t references;
};

/* Appends frame->deferred to the browser's queue, and creates it first if needed. Returns false without memory. */
bool deferred_add(struct websocket *socket, struct compression_frame *frame);
/* Returns the browser whose turn it is, or NULL if no frame waits. */
struct websocket *deferred_next_socket(const struct websocket_family *family);
/* Removes the oldest frame, which the caller releases. That ends the browser's turn. Only if socket->deferred_bytes is not 0. */
struct deferred_frame *deferred_take(struct websocket *socket);
void deferred_release(struct deferred_frame *frame); /* NULL is allowed */
void deferred_discard(struct websocket *socket);

#endif
