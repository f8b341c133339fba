#include "base/parts.h"

#include <stdlib.h>

struct parts {
    struct block block; /* must be first: callers see only the block */
    struct block *own;
    size_t count;
    struct part {
        size_t from; /* its offset in the whole block */
        struct lent lent;
    } parts[];
};

struct block *parts_new(struct block *own, const struct lent lent[], size_t count) {
    struct parts *parts = malloc(sizeof *parts + count * sizeof *parts->parts);
    if (!parts)
        return NULL;
    *parts = (struct parts){.block = {1, BLOCK_IN_PARTS, own->size, own->at}, .own = own, .count = count};
    size_t before = 0;
    for (size_t i = 0; i < count; i++) {
        parts->parts[i] = (struct part){lent[i].at + before, lent[i]};
        before += lent[i].bytes.size;
    }
    parts->block.size += before;
    return &parts->block;
}

void parts_free(struct block *block) {
    struct parts *parts = (struct parts *)block;
    for (size_t i = 0; i < parts->count; i++)
        lent_release(&parts->parts[i].lent);
    block_release(parts->own);
    free(parts);
}

struct bytes parts_piece(const struct block *block, size_t offset) {
    const struct parts *parts = (const struct parts *)block;
    size_t low = 0, high = parts->count; /* searches for the first part that begins after offset */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (parts->parts[middle].from <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    size_t end = low < parts->count ? parts->parts[low].from : block->size, own = offset;
    if (low > 0) {
        const struct part *before = &parts->parts[low - 1];
        size_t inside = offset - before->from, size = before->lent.bytes.size;
        if (inside < size)
            return bytes_of(before->lent.bytes.at + inside, size - inside);
        own = before->lent.at + inside - size;
    }
    return bytes_of(parts->own->at + own, end - offset);
}

void parts_write(uint8_t *out, struct bytes own, const struct lent lent[], size_t count) {
    size_t done = 0;
    for (size_t i = 0; i < count; i++) {
        size_t run = lent[i].at - done;
        memcpy(out, own.at + done, run);
        memcpy(out + run, lent[i].bytes.at, lent[i].bytes.size);
        out += run + lent[i].bytes.size;
        done = lent[i].at;
    }
    memcpy(out, own.at + done, own.size - done);
}

struct block *parts_join(const struct block *block) {
    struct block *whole = block_new(block->size);
    for (size_t at = 0; whole && at < block->size;) {
        struct bytes piece = parts_piece(block, at);
        memcpy(whole->at + at, piece.at, piece.size);
        at += piece.size;
    }
    return whole;
}
