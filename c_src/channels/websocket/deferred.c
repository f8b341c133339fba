#include "channels/websocket/deferred.h"

#include <stdlib.h>

struct deferred_entry {
    STAILQ_ENTRY(deferred_entry) link;
    struct deferred_frame *frame;
};

/* It exists while it has entries. */
struct deferred_queue {
    TAILQ_ENTRY(deferred_queue) link;
    struct websocket *socket;
    STAILQ_HEAD(, deferred_entry) entries;
};

static size_t deferred_cost(const struct deferred_frame *frame) {
    return frame->frame.plain->size + DEFERRED_ENTRY_BYTES;
}

static struct deferred_frame *deferred_new(struct frame_pool *pool, const struct compression_frame *original) {
    struct deferred_frame *frame = malloc(sizeof *frame);
    if (!frame)
        return NULL;
    *frame = (struct deferred_frame){*original, pool, 1};
    block_hold(original->plain);
    if (original->compressed)
        block_hold(original->compressed);
    pool->exempt_bytes += deferred_cost(frame);
    pool->used_bytes += deferred_cost(frame);
    if (pool->used_bytes > pool->peak_bytes)
        pool->peak_bytes = pool->used_bytes;
    return frame;
}

void deferred_release(struct deferred_frame *frame) {
    if (!frame || --frame->references)
        return;
    frame->pool->exempt_bytes -= deferred_cost(frame);
    frame->pool->used_bytes -= deferred_cost(frame);
    block_release(frame->frame.plain);
    block_release(frame->frame.compressed);
    free(frame);
}

static bool queue_open(struct websocket *socket) {
    struct websocket_family *family = socket->family;
    struct deferred_queue *queue = malloc(sizeof *queue);
    if (!queue)
        return false;
    queue->socket = socket;
    STAILQ_INIT(&queue->entries);
    if (TAILQ_EMPTY(&family->deferred)) {
        TAILQ_INIT(&family->deferred); /* a new family is only zeroed */
        family->on_deferred(socket);
    }
    TAILQ_INSERT_TAIL(&family->deferred, queue, link);
    socket->deferred = queue;
    return true;
}

bool deferred_add(struct websocket *socket, struct compression_frame *frame) {
    if (!frame->deferred)
        frame->deferred = deferred_new(&socket->family->pool, frame);
    struct deferred_entry *entry = frame->deferred ? malloc(sizeof *entry) : NULL;
    if (!entry || (!socket->deferred && !queue_open(socket))) {
        free(entry);
        return false;
    }
    entry->frame = frame->deferred;
    entry->frame->references++;
    STAILQ_INSERT_TAIL(&socket->deferred->entries, entry, link);
    socket->deferred_bytes += deferred_cost(entry->frame);
    return true;
}

struct websocket *deferred_next_socket(const struct websocket_family *family) {
    return TAILQ_EMPTY(&family->deferred) ? NULL : TAILQ_FIRST(&family->deferred)->socket;
}

struct deferred_frame *deferred_take(struct websocket *socket) {
    struct deferred_queue *queue = socket->deferred;
    struct deferred_entry *entry = STAILQ_FIRST(&queue->entries);
    struct deferred_frame *frame = entry->frame;
    STAILQ_REMOVE_HEAD(&queue->entries, link);
    free(entry);
    socket->deferred_bytes -= deferred_cost(frame);
    TAILQ_REMOVE(&socket->family->deferred, queue, link);
    if (socket->deferred_bytes) {
        TAILQ_INSERT_TAIL(&socket->family->deferred, queue, link);
    } else {
        free(queue);
        socket->deferred = NULL;
    }
    return frame;
}

void deferred_discard(struct websocket *socket) {
    while (socket->deferred_bytes)
        deferred_release(deferred_take(socket));
}
