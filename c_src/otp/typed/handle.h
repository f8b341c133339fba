/* otp/typed/handle: the fields of a handle. Only handles.c and claims.c include this header. */
#ifndef HM_OTP_TYPED_HANDLE_H
#define HM_OTP_TYPED_HANDLE_H

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->is_lost = true)
#include <sys/queue.h>
#include <uthash.h>

#include "otp/typed/handles.h"

/* Each source file has its own codec for a type. A function accepts any handle whose codec has the same name and C type, even from another library.
 * But two libraries can use those names for different things, so an object is destroyed, cancelled and shared as the library says that has made it. */
struct handle_type {
    struct handle_type *next;
    struct handle_type *first; /* of its library with these names. Handles refer to that one, and only it has `cancel` and `is_shared` */
    const void *library;
    const struct hm_codec *codec;
    void (*cancel)(void *object);
    bool is_shared, is_borrowed;
};

struct edge {
    LIST_ENTRY(edge) link;
    struct handle *parent, *child;
};

struct handle {
    UT_hash_handle number_entry, object_entry;
    struct object_key {
        void *object;                   /* NULL: a group, or disowned */
        const struct handle_type *type; /* NULL: a group */
    } key;
    uint64_t number, exports;
    bool is_lost, is_closing, is_doomed;
    uint64_t visit;      /* of the last walk that reached it */
    struct handle *next; /* on the stack of a walk */
    LIST_HEAD(, edge) children;

    /* Not in a worker: */
    bool is_closed;           /* new calls cannot claim it or its descendants */
    bool has_closed_children;
    bool is_due;              /* it is in handles->due */
    struct handle *next_due;
    uint64_t maker;           /* the id of the claims of the call that has made it */
    uint32_t users;           /* the calls that claim it, waiting or running */
    uint32_t wanted_runs;     /* those of them that run, and whose callers still wait */
    TAILQ_HEAD(, claim) line; /* the claims that take turns, the oldest first */
    struct claims *ending;    /* those of its destructor, or NULL */
    SLIST_HEAD(, claims_closer) closers;

    size_t parent_count;
    struct edge parents[];
};

/* Returns these handles and their ancestors as a list, through `next`. The walk begins with handles_begin_walk. */
struct handle *handles_family(struct handles *handles, struct handle *stack);
/* Starts a walk that reaches each handle once. */
static inline void handles_begin_walk(struct handles *handles) {
    handles->visit++;
}
/* Pushes the handle, unless this walk has reached it before. Returns the new stack. */
struct handle *handles_push(const struct handles *handles, struct handle *handle, struct handle *stack);
/* Makes claims_collect look at the handle. */
void handles_note_due(struct handles *handles, struct handle *handle);
/* Destroys a handle without children. Call it with the lock, which it gives up while the destructor runs. */
void handles_destroy(struct handles *handles, struct handle *handle);

#endif
