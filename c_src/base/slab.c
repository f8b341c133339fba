/*
 * A block is aligned to its own size, so that an object finds its block. It is mapped, not allocated: malloc would map two blocks for the one, and
 * count both as in use. What was never used of it is not touched, and takes no memory of the machine until then. From the second one on blocks may
 * become huge pages: the first one would cost a small node 2 MiB.
 */
#include "base/slab.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/platform.h"

enum { BLOCK = 2 * 1024 * 1024 };

struct unused {
    struct unused *next;
};

struct slab_block {
    LIST_ENTRY(slab_block) link;
    struct unused *unused; /* objects that were given back */
    size_t fresh;          /* where those begin that never were in use */
    size_t used;
};

static size_t stride(size_t size) {
    return (size + CACHE_LINE - 1) / CACHE_LINE * CACHE_LINE;
}

static bool has_room(const struct slab_block *block, size_t size) {
    return block->unused || block->fresh + stride(size) <= BLOCK;
}

/* Twice the size has an aligned block in it; what is around that goes back. */
static struct slab_block *map_block(void) {
    char *at = mmap(NULL, 2 * (size_t)BLOCK, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (at == MAP_FAILED)
        return NULL;
    size_t before = (BLOCK - (uintptr_t)at % BLOCK) % BLOCK;
    if (before)
        munmap(at, before);
    munmap(at + before + BLOCK, BLOCK - before);
    return (struct slab_block *)(void *)(at + before);
}

static struct slab_block *new_block(struct slab *slab) {
    struct slab_block *block = map_block();
    if (!block)
        return NULL;
    if (slab->blocks > 0)
        platform_huge_pages(block, BLOCK);
    *block = (struct slab_block){.fresh = stride(sizeof *block)};
    LIST_INSERT_HEAD(&slab->with_room, block, link);
    slab->blocks++;
    slab->bytes += block->fresh;
    return block;
}

void *slab_take(struct slab *slab, size_t size) {
    if (platform_has_asan()) {
        void *alone = aligned_alloc(CACHE_LINE, stride(size));
        return alone ? memset(alone, 0, size) : NULL;
    }
    struct slab_block *block = LIST_FIRST(&slab->with_room);
    void *object;
    if (!block && !(block = new_block(slab)))
        return NULL;
    object = block->unused;
    if (object) {
        block->unused = block->unused->next;
    } else {
        object = (char *)block + block->fresh;
        block->fresh += stride(size);
        slab->bytes += stride(size);
    }
    block->used++;
    if (!has_room(block, size))
        LIST_REMOVE(block, link);
    return memset(object, 0, size);
}

static void free_block(struct slab *slab, struct slab_block *block) {
    LIST_REMOVE(block, link);
    slab->blocks--;
    slab->bytes -= block->fresh;
    munmap(block, BLOCK);
}

void slab_give(struct slab *slab, size_t size, void *object) {
    if (platform_has_asan()) {
        free(object);
        return;
    }
    struct slab_block *block = (struct slab_block *)((uintptr_t)object & ~(uintptr_t)(BLOCK - 1));
    struct unused *unused = object;
    if (!has_room(block, size))
        LIST_INSERT_HEAD(&slab->with_room, block, link);
    unused->next = block->unused;
    block->unused = unused;
    if (--block->used == 0 && (LIST_FIRST(&slab->with_room) != block || LIST_NEXT(block, link)))
        free_block(slab, block);
}

void slab_fini(struct slab *slab) {
    struct slab_block *block;
    while ((block = LIST_FIRST(&slab->with_room)))
        free_block(slab, block);
}
