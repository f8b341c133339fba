#include "base/spares.h"

#include <sys/mman.h>
#include <sys/resource.h>

enum { SPARE_MIN_FILL_DIVISOR = 16 }; /* a message that fills less than this part of a buffer does not count as a use */

/* The start of a mapping. The block's bytes follow. */
struct spare {
    struct block block;   /* has no references while the buffer is free */
    struct spares *owner; /* NULL after spares_fini */
    size_t capacity;
    bool was_used; /* since the last alarm */
};

static bool resource_is_limited(int resource) {
    struct rlimit limit;
    return getrlimit(resource, &limit) != 0 || limit.rlim_cur != RLIM_INFINITY;
}

/* This is true after mlockall(MCL_FUTURE). The kernel refuses to discard a locked page. */
static bool new_pages_are_locked(void) {
    void *page = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        return true;
    bool is_locked = madvise(page, 1, MADV_DONTNEED) != 0;
    munmap(page, 1);
    return is_locked;
}

static struct spare *spare_map(struct spares *owner, size_t capacity) {
    /* These limits count unused pages too, as does the limit on locked memory, so a buffer could make another allocation fail. */
    if (resource_is_limited(RLIMIT_AS) || resource_is_limited(RLIMIT_DATA) || new_pages_are_locked())
        return NULL;
    struct spare *spare = mmap(NULL, sizeof *spare + capacity, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (spare == MAP_FAILED)
        return NULL;
    *spare = (struct spare){.owner = owner, .capacity = capacity};
    return spare;
}

static void spare_unmap(struct spare **spare) {
    if (*spare)
        munmap(*spare, sizeof **spare + (*spare)->capacity);
    *spare = NULL;
}

static bool spare_is_in_use(const struct spare *spare) {
    return spare && spare->block.references > 0;
}

static void spares_set_alarm(struct spares *spares) {
    if (!spares->alarm.is_set)
        alarm_set_ms(spares->alarms, &spares->alarm, spares->idle_ms);
}

static void spares_unmap_idle(struct alarm *alarm) {
    struct spares *spares = alarm_owner(alarm, struct spares, alarm);
    for (size_t i = 0; i < SPARES_COUNT; i++) {
        struct spare *spare = spares->all[i];
        if (spare && spare->was_used) {
            spare->was_used = false;
            spares_set_alarm(spares);
        } else if (!spare_is_in_use(spare)) {
            spare_unmap(&spares->all[i]);
        }
    }
}

void spares_init(struct spares *spares, struct alarms *alarms, int64_t idle_ms) {
    *spares = (struct spares){.alarms = alarms, .alarm.fire = spares_unmap_idle, .idle_ms = idle_ms, .max_bytes = SPARE_MAX_BYTES};
}

void spares_fini(struct spares *spares) {
    if (spares->alarm.is_set)
        alarm_clear(spares->alarms, &spares->alarm);
    for (size_t i = 0; i < SPARES_COUNT; i++) {
        if (spare_is_in_use(spares->all[i]))
            spares->all[i]->owner = NULL;
        else
            spare_unmap(&spares->all[i]);
    }
    *spares = (struct spares){0};
}

struct block *spares_take(struct spares *spares, uint64_t expected_bytes) {
    if (!spares || !spares->alarms || expected_bytes > spares->max_bytes)
        return NULL;
    for (size_t i = 0; i < SPARES_COUNT; i++) {
        struct spare *spare = spares->all[i];
        if (spare_is_in_use(spare))
            continue;
        /* A new buffer has room for a low estimate, and for larger messages. Untouched pages are not resident. */
        size_t capacity = expected_bytes < SPARE_MAX_BYTES / 4 ? 4 * expected_bytes : SPARE_MAX_BYTES;
        if (!spare || spare->capacity < expected_bytes || spare->capacity < capacity / 2) {
            spare_unmap(&spares->all[i]);
            spare = spares->all[i] = spare_map(spares, capacity);
        }
        if (!spare)
            return NULL;
        spare->block = (struct block){1, BLOCK_IN_SPARE, 0, (uint8_t *)(spare + 1)};
        return &spare->block;
    }
    return NULL;
}

struct block *spare_resize(struct block *block, size_t size) {
    if (size <= ((struct spare *)block)->capacity) {
        block->size = size;
        return block;
    }
    struct block *moved = block_new(size);
    if (moved) {
        memcpy(moved->at, block->at, block->size);
        block_release(block);
    }
    return moved;
}

void spare_release(struct block *block) {
    struct spare *spare = (struct spare *)block;
    if (block->size >= spare->capacity / SPARE_MIN_FILL_DIVISOR)
        spare->was_used = true;
    if (spare->owner)
        spares_set_alarm(spare->owner);
    else
        spare_unmap(&spare);
}
