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
};

/* Returns NULL if allocation fails. */
void *scratch_alloc(struct scratch *scratch, size_t size);
/* Returns false if allocation fails. */
bool scratch_defer(struct scratch *scratch, void (*release)(void *), void *object);
/* Writes a binary. If it is large and lies in the newest large block, that block lives on until the binary is sent. */
void scratch_put_binary(struct scratch *scratch, hm_build *build, const void *bytes, size_t size);
/* Runs the deferred releases, the newest first, and keeps the memory. */
void scratch_run_deferred(struct scratch *scratch);
/* Releases everything, the newest first. */
void scratch_fini(struct scratch *scratch);

#endif
