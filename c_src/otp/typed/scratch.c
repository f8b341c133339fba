#include "otp/typed/scratch.h"

#include <stdalign.h>
#include <stdlib.h>

#include "base/platform.h"

enum {
    LARGE_BYTES = 64 * 1024,
    FIRST_SHARED_BYTES = 960, /* with its head, glibc still takes it from the thread's cache */
    SHARED_BYTES = 8 * 1024,
    SMALL_BYTES = 512,
};

struct scratch_item {
    struct scratch_item *next;
    void (*release)(void *);
    void *object;
    size_t size, holders;
    alignas(max_align_t) unsigned char bytes[];
};

static struct scratch_item *add_item(struct scratch *scratch, size_t size) {
    struct scratch_item *item = size <= PTRDIFF_MAX - sizeof *item ? malloc(sizeof *item + size) : NULL;
    if (!item)
        return NULL;
    *item = (struct scratch_item){.next = scratch->items, .size = size, .holders = 1};
    scratch->items = item;
    if (size >= LARGE_BYTES)
        scratch->large = item;
    return item;
}

void *scratch_alloc(struct scratch *scratch, size_t size) {
    struct scratch_item *item = add_item(scratch, size);
    return item ? item->bytes : NULL;
}

void *scratch_share(struct scratch *scratch, size_t size, size_t alignment) {
    char *memory = scratch_share_if_room(scratch, size, alignment);
    if (memory)
        return memory;
    if (size <= SMALL_BYTES && !platform_has_asan()) {
        size_t block_size = scratch->shared ? SHARED_BYTES : FIRST_SHARED_BYTES;
        scratch->shared = scratch_alloc(scratch, block_size);
        scratch->shared_size = scratch->shared ? block_size : 0;
        return scratch_share_if_room(scratch, size, alignment);
    }
    if (alignment <= alignof(max_align_t))
        return scratch_alloc(scratch, size);
    memory = size <= PTRDIFF_MAX ? scratch_alloc(scratch, size + alignment - 1) : NULL;
    return memory ? memory + (-(uintptr_t)memory & (alignment - 1)) : NULL;
}

bool scratch_defer(struct scratch *scratch, void (*release)(void *), void *object) {
    struct scratch_item *item = add_item(scratch, 0);
    if (item) {
        item->release = release;
        item->object = object;
    }
    return item != NULL;
}

static void release_item(void *arg) {
    struct scratch_item *item = arg;
    if (--item->holders == 0)
        free(item);
}

void scratch_put_binary(struct scratch *scratch, hm_build *build, const void *bytes, size_t size) {
    struct scratch_item *item = scratch->large;
    if (size < LARGE_BYTES || !item || size > item->size || (uintptr_t)bytes - (uintptr_t)item->bytes > item->size - size) {
        hm_put_binary(build, bytes, size);
        return;
    }
    item->holders++;
    hm_put_binary_lent(build, bytes, size, release_item, item);
}

void scratch_run_deferred(struct scratch *scratch) {
    for (struct scratch_item *item = scratch->items; item; item = item->next) {
        if (item->release)
            item->release(item->object);
        item->release = NULL;
    }
}

void scratch_fini(struct scratch *scratch) {
    struct scratch_item *item;
    while ((item = scratch->items)) {
        scratch->items = item->next;
        if (item->release)
            item->release(item->object);
        release_item(item);
    }
    *scratch = (struct scratch){0};
}
