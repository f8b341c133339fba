/*
 * nif/table: finds objects by a number. Each object contains its entry. The caller does the locking.
 *
 * A zeroed table is empty. If allocation fails, the program aborts.
 */
#ifndef HM_NIF_TABLE_H
#define HM_NIF_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct table_entry {
    uint64_t key;
    struct table_entry *next;
};

struct table {
    struct table_entry **buckets;
    size_t count, bucket_count;
};

/* Borrows the entry until it is removed. The table must not have its key yet. */
void table_add(struct table *table, struct table_entry *entry);
/* Both return the entry, or NULL if the table has no such key. */
void *table_find(const struct table *table, uint64_t key);
void *table_remove(struct table *table, uint64_t key);
/* Removes each entry, and passes it to `take`. */
void table_clear(struct table *table, void (*take)(void *entry));

#endif
