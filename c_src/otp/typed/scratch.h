/* otp/typed/scratch: the memory and the deferred releases of one call. One thread. */
#ifndef HM_OTP_TYPED_SCRATCH_H
#define HM_OTP_TYPED_SCRATCH_H

#include <hermod/term.h>

/* Of the binaries that a typed function gets. */
enum { BINARY_ALIGNMENT = 16 };

struct scratch_item;

/* Starts zeroed. */
struct scratch {
    struct scratch_item *items; /* the newest first */
    struct scratch_item *large; /* the newest large block */
    char *shared;               /* the unused part of the block that small values share */
    size_t shared_size;
};

/* Returns NULL if allocation fails. */
void *scratch_alloc(struct scratch *scratch, size_t size);
/* Memory for a value that is read from a term. Small values share a block, except under AddressSanitizer, which has to see an overrun of each.
 * The alignment is a power of two, up to BINARY_ALIGNMENT. Returns NULL if allocation fails. */
void *scratch_share(struct scratch *scratch, size_t size, size_t alignment);

/* The same, but returns NULL if the shared block has no room. */
static inline void *scratch_share_if_room(struct scratch *scratch, size_t size, size_t alignment) {
    size_t padding = -(uintptr_t)scratch->shared & (alignment - 1);
    if (size >= scratch->shared_size || padding > scratch->shared_size - size)
        return NULL;
    char *memory = scratch->shared + padding;
    scratch->shared = memory + size;
    scratch->shared_size -= padding + size;
    return memory;
}

/* Returns false if allocation fails. */
bool scratch_defer(struct scratch *scratch, void (*release)(void *), void *object);
/* Writes a binary. If it is large and lies in the newest large block, that block lives on until the binary is sent. */
void scratch_put_binary(struct scratch *scratch, hm_build *build, const void *bytes, size_t size);
/* Runs the deferred releases, the newest first, and keeps the memory. */
void scratch_run_deferred(struct scratch *scratch);
/* Releases everything, the newest first. */
void scratch_fini(struct scratch *scratch);

#endif
