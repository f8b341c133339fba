/*
 * nif/exports: the resources that the VM knows by their numbers.
 *
 * Each occurrence of a resource in a frame is one export. The VM holds one reference to a resource while its
 * count of exports is not 0. Any thread.
 */
#ifndef HM_NIF_EXPORTS_H
#define HM_NIF_EXPORTS_H

#include "nif/terms/terms.h"

/* The exports of one frame. A zeroed list is empty. */
struct exports {
    uint64_t *numbers;
    size_t count, capacity;
};

/* Counts one export, adds it to the list, and returns the resource's number. */
uint64_t exports_add(struct exports *list, struct counted *counted);
/* Empties the list of a frame that the VM has accepted. */
void exports_forget(struct exports *list);
/* Empties the list of a frame that the VM has not read, and undoes its exports. */
void exports_take_back(struct exports *list);

/* Returns the resource with a new reference, or NULL if the VM has no such handle. */
struct counted *exports_hold(uint64_t number);
void exports_release(uint64_t number, uint64_t count);
void exports_release_all(void);
/* Forgets all exports, but keeps their resources alive. So no fork runs a destructor for its template. */
void exports_keep_for_good(void);

#endif
