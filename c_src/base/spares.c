#include "base/spares.h"

#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

/* The start of a mapping. The block's bytes follow. */
struct spare {
    struct block block;   /* has no references while the buffer is free */
    struct spares *owner; /* NULL after spares_fini or spare_replace */
    size_t capacity;
    size_t peak_bytes; /* the most that a message has needed since the last alarm */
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
    /* malloc cannot use a free buffer. Under these limits, or the one on locked memory, a buffer could make another allocation fail. */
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

static void spare_trim(struct spare *spare, size_t capacity) {
    size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    size_t kept_bytes = (sizeof *spare + capacity + page_bytes - 1) / page_bytes * page_bytes;
    size_t mapped_bytes = sizeof *spare + spare->capacity;
    if (kept_bytes < mapped_bytes && munmap((uint8_t *)spare + kept_bytes, mapped_bytes - kept_bytes) == 0)
        spare->capacity = capacity;
}

static void spares_unmap_idle(struct alarm *alarm) {
    struct spares *spares = alarm_owner(alarm, struct spares, alarm);
    for (size_t i = 0; i < SPARES_COUNT; i++) {
        struct spare *spare = spares->all[i];
        if (!spare_is_in_use(spare) && (!spare || spare->peak_bytes == 0)) {
            spare_unmap(&spares->all[i]);
            continue;
        }
        spare_trim(spare, spare->peak_bytes);
        size_t used_bytes = spare_is_in_use(spare) ? spare->block.size : 0;
        if (used_bytes < spare->peak_bytes)
            spares_set_alarm(spares);
        spare->peak_bytes = used_bytes;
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

static struct block *spare_use(struct spare *spare, size_t size, size_t expected_bytes) {
    spare->block = (struct block){1, BLOCK_IN_SPARE, size, (uint8_t *)(spare + 1)};
    if (expected_bytes > spare->peak_bytes)
        spare->peak_bytes = expected_bytes;
    if (spare->owner)
        spares_set_alarm(spare->owner);
    return &spare->block;
}

struct block *spares_take(struct spares *spares, uint64_t expected_bytes) {
    if (!spares || !spares->alarms || expected_bytes > spares->max_bytes)
        return NULL;
    for (size_t i = 0; i < SPARES_COUNT; i++) {
        struct spare *spare = spares->all[i];
        if (spare_is_in_use(spare))
            continue;
        /* A buffer gets no room to grow, because a host's later mlockall would count and lock the untouched pages too. */
        if (!spare || spare->capacity < expected_bytes) {
            spare_unmap(&spares->all[i]);
            spare = spares->all[i] = spare_map(spares, expected_bytes);
        }
        if (!spare)
            return NULL;
        return spare_use(spare, 0, expected_bytes);
    }
    return NULL;
}

/* Gives the buffer's place to a larger one, so that the next such message fits. Returns NULL if there is no larger one. */
static struct spare *spare_replace(struct spare *spare, size_t size) {
    struct spares *spares = spare->owner;
    /* The extra eighth bounds the copying for a message that grows in many small steps. */
    struct spare *larger = spares && size <= spares->max_bytes ? spare_map(spares, size + size / 8) : NULL;
    if (!larger)
        return NULL;
    for (size_t i = 0; i < SPARES_COUNT; i++)
        if (spares->all[i] == spare)
            spares->all[i] = larger;
    spare->owner = NULL;
    return larger;
}

struct block *spare_resize(struct block *block, size_t size) {
    struct spare *spare = (struct spare *)block;
    if (size <= spare->capacity)
        return spare_use(spare, size, size);
    struct spare *larger = spare_replace(spare, size);
    struct block *moved = larger ? spare_use(larger, size, size) : block_new(size);
    if (moved) {
        memcpy(moved->at, block->at, block->size);
        block_release(block);
    }
    return moved;
}

void spare_release(struct block *block) {
    struct spare *spare = (struct spare *)block;
    if (spare->owner)
        spares_set_alarm(spare->owner);
    else
        spare_unmap(&spare);
}
