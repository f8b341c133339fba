#include "services/delivery/reader.h"

#include <stdlib.h>
#include <string.h>

struct kept_message {
    STAILQ_ENTRY(kept_message) link;
    uint64_t weight;
    size_t topic_size, size;
    unsigned char bytes[]; /* the topic, then the message */
};

/* ---- life ---- */

struct reader *reader_find(const struct target *target, hm_pid pid) {
    const uint32_t numbers[] = {pid.id, pid.serial, pid.creation};
    unsigned char key[sizeof numbers];
    struct reader *reader;
    memcpy(key, numbers, sizeof key);
    HASH_FIND(hh, target->readers, key, sizeof key, reader);
    return reader;
}

struct reader *reader_hold(struct target *target, hm_pid pid) {
    struct reader *reader = reader_find(target, pid);
    if (!reader) {
        reader = calloc(1, sizeof *reader);
        if (!reader)
            return NULL;
        memcpy(reader->key, (uint32_t[]){pid.id, pid.serial, pid.creation}, sizeof reader->key);
        reader->pid = pid;
        reader->target = target;
        STAILQ_INIT(&reader->backlog);
        TAILQ_INIT(&reader->runs);
        HASH_ADD(hh, target->readers, key, sizeof reader->key, reader);
        if (!reader->hh.tbl) {
            free(reader);
            return NULL;
        }
    }
    reader->holders++;
    return reader;
}

static bool reader_free_if_unused(struct reader *reader) {
    if (reader->holders || reader->is_lagging || !TAILQ_EMPTY(&reader->runs))
        return false;
    HASH_DEL(reader->target->readers, reader);
    free(reader);
    return true;
}

void readers_collect(struct target *target) {
    struct reader *reader, *next;
    HASH_ITER(hh, target->readers, reader, next)
        reader_free_if_unused(reader);
}

void reader_release(struct reader *reader) {
    if (!reader || --reader->holders || reader_free_if_unused(reader))
        return;
    struct target *target = reader->target;
    if (++target->released > HASH_COUNT(target->readers) / 2) { /* a node may never catch up completely */
        readers_collect(target);
        target->released = 1;
    }
}

static void reader_update_lagging(struct reader *reader) {
    bool is_lagging = reader->losses.items || reader->backlog_messages;
    if (is_lagging && !reader->is_lagging)
        TAILQ_INSERT_TAIL(&reader->target->lagging, reader, link);
    else if (!is_lagging && reader->is_lagging)
        TAILQ_REMOVE(&reader->target->lagging, reader, link);
    reader->is_lagging = is_lagging;
}

/* ---- losses ---- */

void reader_note_losses(struct reader *reader, uint64_t count) {
    reader->target->delivery->counters.dropped += count;
    reader_update_lagging(reader);
}

void reader_lose(struct reader *reader, const struct delivery_message *message) {
    losses_add_term(&reader->target->loss_pool, &reader->losses, message->topic, message->weight);
    reader_note_losses(reader, message->weight);
}

/* ---- the backlog ---- */

static void backlog_remove_oldest(struct reader *reader) {
    struct kept_message *oldest = STAILQ_FIRST(&reader->backlog);
    size_t size = oldest->topic_size + oldest->size;
    STAILQ_REMOVE_HEAD(&reader->backlog, link);
    reader->backlog_messages--;
    reader->backlog_bytes -= size;
    reader->target->delivery->backlog_bytes -= sizeof *oldest + size;
    free(oldest);
    reader_update_lagging(reader);
}

static void backlog_lose_oldest(struct reader *reader) {
    const struct kept_message *oldest = STAILQ_FIRST(&reader->backlog);
    reader_lose(reader, &(struct delivery_message){.topic = {oldest->bytes, oldest->topic_size}, .weight = oldest->weight});
    backlog_remove_oldest(reader);
}

static bool backlog_has_room(const struct reader *reader, size_t size) {
    const struct delivery *delivery = reader->target->delivery;
    return reader->backlog_messages < delivery->limits.backlog_messages && reader->backlog_bytes + size <= delivery->limits.backlog_bytes &&
           delivery->backlog_bytes + sizeof(struct kept_message) + size <= delivery->limits.memory_bytes;
}

/* If other backlogs fill the memory, the new message is dropped. */
void reader_keep(struct reader *reader, const struct delivery_message *message) {
    struct delivery *delivery = reader->target->delivery;
    size_t size = message->topic.size + message->term.size;
    while (size <= delivery->limits.backlog_bytes && !STAILQ_EMPTY(&reader->backlog) && !backlog_has_room(reader, size))
        backlog_lose_oldest(reader);
    struct kept_message *kept = backlog_has_room(reader, size) ? malloc(sizeof *kept + size) : NULL;
    if (!kept) {
        reader_lose(reader, message);
        return;
    }
    *kept = (struct kept_message){.weight = message->weight, .topic_size = message->topic.size, .size = message->term.size};
    memcpy(kept->bytes, message->topic.bytes, kept->topic_size);
    memcpy(kept->bytes + kept->topic_size, message->term.bytes, kept->size);
    STAILQ_INSERT_TAIL(&reader->backlog, kept, link);
    reader->backlog_messages++;
    reader->backlog_bytes += size;
    delivery->backlog_bytes += sizeof *kept + size;
    delivery->counters.kept++;
    reader_update_lagging(reader);
}

void reader_lose_backlog(struct reader *reader) {
    while (!STAILQ_EMPTY(&reader->backlog))
        backlog_lose_oldest(reader);
}

void reader_clear(struct reader *reader) {
    while (!STAILQ_EMPTY(&reader->backlog))
        backlog_remove_oldest(reader);
    losses_clear(&reader->target->loss_pool, &reader->losses);
    reader_update_lagging(reader);
}

/* ---- sending ---- */

void reader_send(struct reader *reader, const struct delivery_message *message) {
    if (hm_send(reader->target->delivery->self, hm_to_pid(reader->pid), message->term))
        reader_lose(reader, message);
}

size_t reader_send_loss(struct reader *reader) {
    hm_term topic;
    uint64_t count;
    if (!losses_first(&reader->losses, &topic, &count) ||
        hm_sendf(reader->target->delivery->self, hm_to_pid(reader->pid), "{pubsub_dropped, ~t, ~u}", topic, count))
        return 0;
    losses_remove_first(&reader->target->loss_pool, &reader->losses);
    reader_update_lagging(reader);
    return COPY_OVERHEAD_BYTES + sizeof "pubsub_dropped" + topic.size;
}

size_t reader_send_kept(struct reader *reader) {
    const struct kept_message *oldest = STAILQ_FIRST(&reader->backlog);
    if (!oldest || hm_send(reader->target->delivery->self, hm_to_pid(reader->pid), (hm_term){oldest->bytes + oldest->topic_size, oldest->size}))
        return 0;
    size_t bytes = COPY_OVERHEAD_BYTES + oldest->size;
    backlog_remove_oldest(reader);
    return bytes;
}

bool reader_flush(struct reader *reader, unsigned *left) {
    for (; reader->is_lagging && *left && !target_is_busy(reader->target); --*left)
        if (!(reader->losses.items ? reader_send_loss(reader) : reader_send_kept(reader)))
            return false;
    return true;
}
