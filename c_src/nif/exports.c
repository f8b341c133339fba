#include "nif/exports.h"

#include <pthread.h>
#include <stdlib.h>

#include "nif/resources.h"
#include "worker/growth.h"

static struct {
    pthread_mutex_t lock;
    struct table by_number;
} exported = {.lock = PTHREAD_MUTEX_INITIALIZER};

uint64_t exports_add(struct exports *list, struct counted *counted) {
    struct resource *resource = (struct resource *)counted;
    pthread_mutex_lock(&exported.lock);
    bool is_new = resource->exports++ == 0;
    if (is_new) {
        counted_hold(counted);
        table_add(&exported.by_number, &resource->entry);
    }
    pthread_mutex_unlock(&exported.lock);
    if (is_new)
        growth_check();
    if (list->count == list->capacity) {
        list->capacity = 2 * list->capacity + 4;
        list->numbers = nif_reallocate(list->numbers, list->capacity * sizeof *list->numbers);
    }
    list->numbers[list->count++] = resource->entry.key;
    return resource->entry.key;
}

void exports_forget(struct exports *list) {
    free(list->numbers);
    *list = (struct exports){0};
}

void exports_take_back(struct exports *list) {
    for (size_t i = 0; i < list->count; i++)
        exports_release(list->numbers[i], 1);
    exports_forget(list);
}

static struct resource *exported_find(uint64_t number) {
    char *entry = table_find(&exported.by_number, number);
    return entry ? (struct resource *)(entry - offsetof(struct resource, entry)) : NULL;
}

struct counted *exports_hold(uint64_t number) {
    pthread_mutex_lock(&exported.lock);
    struct resource *resource = exported_find(number);
    struct counted *counted = resource ? counted_hold(&resource->counted) : NULL;
    pthread_mutex_unlock(&exported.lock);
    return counted;
}

void exports_release(uint64_t number, uint64_t count) {
    pthread_mutex_lock(&exported.lock);
    struct resource *resource = exported_find(number);
    bool was_last = resource && resource->exports <= count;
    if (resource)
        resource->exports = was_last ? 0 : resource->exports - count;
    if (was_last)
        table_remove(&exported.by_number, number);
    pthread_mutex_unlock(&exported.lock);
    if (was_last)
        counted_release(&resource->counted);
}

/* The lock may be held, because a destructor runs as a job. */
static void exported_release(void *entry) {
    struct resource *resource = (struct resource *)((char *)entry - offsetof(struct resource, entry));
    resource->exports = 0;
    counted_release(&resource->counted);
}

void exports_release_all(void) {
    pthread_mutex_lock(&exported.lock);
    table_clear(&exported.by_number, exported_release);
    pthread_mutex_unlock(&exported.lock);
}

static void exported_keep(void *entry) {
    ((struct resource *)((char *)entry - offsetof(struct resource, entry)))->exports = 0;
}

void exports_keep_for_good(void) {
    pthread_mutex_lock(&exported.lock);
    table_clear(&exported.by_number, exported_keep);
    pthread_mutex_unlock(&exported.lock);
}
