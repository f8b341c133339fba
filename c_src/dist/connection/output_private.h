/* What output.c, which has the wire lane and writes, and output_bulk.c know of each other. */
#ifndef HM_DIST_OUTPUT_PRIVATE_H
#define HM_DIST_OUTPUT_PRIVATE_H

#include "dist/connection/output.h"

enum { CHUNK_USUAL = 64 * 1024 - 64 };

struct chunk {
    TAILQ_ENTRY(chunk) link;
    uint8_t *at, *end; /* its own bytes that are not written yet, and what lies among them */
    size_t capacity;
    size_t run_bytes; /* in the bulk lane: all that it stands for */
    struct reference *first, *last;
    uint8_t own[];
};

static inline bool chunk_has_room(const struct chunk *chunk, size_t size) {
    return (size_t)(chunk->own + chunk->capacity - chunk->end) >= size;
}

/* ---- output.c ---- */

struct chunk *output_new_chunk(struct output *output, size_t capacity); /* NULL without memory */
void output_free_chunk(struct output *output, struct chunk *chunk);
/* As output_refer, of a block that may be in parts; held: what that adds to the memory that is kept. And what it takes of a chunk. */
void output_refer_to(struct output *output, struct block *block, size_t from, size_t size, size_t held);
size_t output_reference_size(const struct block *block, size_t from, size_t size);

/* ---- output_bulk.c ---- */

int output_bulk_add(struct output *output, const struct outgoing *message);
/* What the block adds to the memory that is kept: nothing if the sender's last payload was in it, too. */
size_t output_bulk_newly_held(struct sender *sender, const struct block *block);
/* Moves a frame or a run to the wire lane. false: no memory, nothing was moved. */
bool output_bulk_give(struct output *output);
void output_bulk_fini(struct output *output);

#endif
