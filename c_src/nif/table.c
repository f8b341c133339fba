#include "nif/table.h"

#include <stdlib.h>

#include "nif/terms/terms.h"

enum { FIRST_BUCKETS = 16 };

/* Fibonacci hashing spreads keys that have a common stride. */
static struct table_entry **table_bucket(const struct table *table, uint64_t key) {
    return &table->buckets[(key * 0x9e3779b97f4a7c15U) >> (64 - __builtin_ctzll(table->bucket_count))];
}

static void table_link(struct table *table, struct table_entry *entry) {
    struct table_entry **bucket = table_bucket(table, entry->key);
    entry->next = *bucket;
    *bucket = entry;
}

static void table_grow(struct table *table) {
    struct table old = *table;
    table->bucket_count = old.bucket_count ? 2 * old.bucket_count : FIRST_BUCKETS;
    table->buckets = nif_allocate(table->bucket_count * sizeof(struct table_entry *));
    for (size_t i = 0; i < table->bucket_count; i++)
        table->buckets[i] = NULL;
    for (size_t i = 0; i < old.bucket_count; i++) {
        for (struct table_entry *entry = old.buckets[i], *next; entry; entry = next) {
            next = entry->next;
            table_link(table, entry);
        }
    }
    free(old.buckets);
}

void table_add(struct table *table, struct table_entry *entry) {
    if (table->count++ == table->bucket_count)
        table_grow(table);
    table_link(table, entry);
}

static struct table_entry **table_link_to(const struct table *table, uint64_t key) {
    struct table_entry **link = table_bucket(table, key);
    while (*link && (*link)->key != key)
        link = &(*link)->next;
    return link;
}

void *table_find(const struct table *table, uint64_t key) {
    return table->count ? *table_link_to(table, key) : NULL;
}

void *table_remove(struct table *table, uint64_t key) {
    if (!table->count)
        return NULL;
    struct table_entry **link = table_link_to(table, key), *entry = *link;
    if (entry) {
        *link = entry->next;
        table->count--;
    }
    return entry;
}

void table_clear(struct table *table, void (*take)(void *entry)) {
    for (size_t i = 0; i < table->bucket_count; i++)
        while (table->buckets[i])
            take(table_remove(table, table->buckets[i]->key));
}
