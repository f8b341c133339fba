/*
 * nif/resources: resource types and resources.
 *
 * A destructor runs as a separate job, as it does in the VM. So a library may release a resource while it holds
 * a lock that the destructor takes, and the reader never runs the library's code. Any thread.
 */
#ifndef HM_NIF_RESOURCES_H
#define HM_NIF_RESOURCES_H

#include "nif/destructor_turn.h"
#include "nif/jobs.h"
#include "nif/table.h"
#include "nif/terms/terms.h"

struct enif_resource_type_t {
    ErlNifResourceTypeInit callbacks;
    ERL_NIF_TERM name;
    ErlNifResourceType *next;
};

struct resource {
    struct counted counted;
    ErlNifResourceType *type;
    size_t size;
    struct table_entry entry; /* the key is the resource's number */
    uint64_t exports;         /* belongs to nif/exports */
    struct job destruction;
    uint64_t cleanup_round;
    struct timespec turn_deadline;
    /* These belong to nif/monitors. */
    struct monitor *monitors;
    bool refuses_monitors;
    _Alignas(16) unsigned char object[];
};

static inline struct resource *resource_of(void *object) {
    return (struct resource *)((char *)object - offsetof(struct resource, object));
}

/* Resources that are created from now on are never destroyed. vix's destructor sends a new resource to the VM. When
 * the VM no longer takes it, that one's destructor would do the same, without end. */
void resources_halt(void);

#endif
