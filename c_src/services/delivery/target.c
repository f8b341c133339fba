#include "services/delivery/target.h"

#include <stdlib.h>

#include "services/delivery/queue.h"
#include "services/delivery/reader.h"
#include "services/delivery/replies.h"

enum {
    BATCH_BYTES = 1024 * 1024,
    HANDLER_BYTES = 4 * BATCH_BYTES, /* a connection that has closed always has room */
    STALLED_MS = 1000,
    STALLED_BYTES = 64 * 1024,
};

/* ---- life ---- */

struct target *target_find(const struct delivery *delivery, const hm_node_name *node) {
    struct target *target;
    HASH_FIND_PTR(delivery->targets, &node, target);
    return target;
}

struct target *target_get(struct delivery *delivery, const hm_node_name *node) {
    struct target *target = target_find(delivery, node);
    if (target)
        return target;
    target = calloc(1, sizeof *target);
    if (!target)
        return NULL;
    target->node = node;
    target->delivery = delivery;
    target->loss_pool.memory = &delivery->loss_memory;
    TAILQ_INIT(&target->lagging);
    STAILQ_INIT(&target->replies);
    queue_init(&target->queue);
    HASH_ADD_PTR(delivery->targets, node, target);
    if (target->hh.tbl)
        return target;
    free(target);
    return NULL;
}

void target_discard(struct target *target) {
    replies_discard(target);
    for (struct reader *reader = target->readers; reader; reader = reader->hh.next) {
        queue_discard_for(reader);
        reader_clear(reader);
    }
    readers_collect(target);
    target->overloaded_until_ms = 0;
}

void target_free(struct target *target) {
    target_discard(target);
    HASH_DEL(target->delivery->targets, target);
    free(target);
}

void target_free_if_unused(struct target *target) {
    if (!target->recipients && !target->awaits_ready && !target->awaits_room && !target_has_work(target))
        target_free(target);
}

/* ---- sending ---- */

static uint64_t target_batch_bytes(const struct target *target) {
    size_t part = target->delivery->limits.ahead_bytes / 8 + 1;
    return part < BATCH_BYTES ? part : BATCH_BYTES;
}

/* Other senders can keep a connection so full that it never has room. Returns what the queue may send even so. */
static uint64_t target_share_bytes(const struct target *target, int64_t now_ms) {
    if (target->was_busy)
        return 2 * target_batch_bytes(target);
    return now_ms - target->moved_ms >= STALLED_MS ? STALLED_BYTES : 0;
}

bool target_send_queue(struct target *target, int64_t now_ms) {
    struct queue *queue = &target->queue;
    uint64_t share_end = target->sent_bytes + target_share_bytes(target, now_ms), end = target->sent_bytes + HANDLER_BYTES;
    unsigned flushes_left = TARGET_FLUSHES;
    for (;;) {
        replies_send_due(target, now_ms);
        target->was_busy = target_is_busy(target);
        if (target->was_busy || !flushes_left || target->sent_bytes >= end || !queue_has(queue, replies_barrier(target)))
            return true;
        bool has_room = hm_has_room(target->delivery->self, target->node);
        if (!has_room && target->sent_bytes >= share_end)
            return true;
        struct reader *reader = queue_next_reader(queue);
        uint64_t before = queue->copy_bytes, bytes = has_room ? target_batch_bytes(target) : share_end - target->sent_bytes;
        if (reader->is_lagging ? !reader_flush(reader, &flushes_left) : !queue_send_batch(target, bytes))
            return false;
        target->sent_bytes += before - queue->copy_bytes;
        target->moved_ms = now_ms;
    }
}

static bool target_flush_lagging(struct target *target) {
    unsigned left = TARGET_FLUSHES;
    while (left && !TAILQ_EMPTY(&target->lagging) && !target_is_busy(target))
        if (!reader_flush(TAILQ_FIRST(&target->lagging), &left))
            return false;
    return true;
}

/* ---- waiting ---- */

/* Without memory for the timer, the next publication tries again. */
static void target_resume_soon(const struct target *target) {
    struct delivery *delivery = target->delivery;
    if (!delivery->is_ticking)
        delivery->is_ticking = !hm_send_after(delivery->self, REPLIES_TICK_MS, hm_build_term(delivery->tick), NULL);
}

static enum hm_verdict target_on_ready(hm_process *self, void *arg) {
    struct target *target = arg;
    (void)self;
    target->awaits_ready = false;
    target_resume(target);
    return HM_CONTINUE;
}

static enum hm_verdict target_on_room(hm_process *self, void *arg) {
    struct target *target = arg;
    (void)self;
    target->awaits_room = false;
    target_resume(target);
    return HM_CONTINUE;
}

void target_wait(struct target *target) {
    hm_process *self = target->delivery->self;
    if (!target_has_work(target))
        return;
    bool needs_ready = target_is_busy(target) || !TAILQ_EMPTY(&target->lagging);
    if (needs_ready && !target->awaits_ready)
        target->awaits_ready = !hm_when_ready(self, target->node, target_on_ready, target);
    if (!needs_ready && !target->awaits_room)
        target->awaits_room = !hm_when_room(self, target->node, target_on_room, target);
    if (!target->awaits_ready || !STAILQ_EMPTY(&target->replies))
        target_resume_soon(target);
}

void target_resume(struct target *target) {
    if (target_send_queue(target, services_now_ms()) && target_flush_lagging(target))
        target_wait(target);
    else
        target_resume_soon(target);
    if (target_has_work(target))
        return;
    target->is_logged = false;
    if (target->released)
        readers_collect(target);
    target->released = 0;
    target_free_if_unused(target);
}
