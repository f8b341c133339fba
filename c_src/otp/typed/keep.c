/* hm_keep. Each copy is an object that the VM never sees, and a parent of the call's later objects. */
#include <stdlib.h>

#include "otp/typed/call.h"

static const struct hm_codec KEPT = {.kind = HM_CODEC_HANDLE, .name = "hm_keep", .text = "", .destroy = free};

/* The call holds only its newest copy, which holds the earlier ones. */
static void set_kept(struct handles *handles, struct handle *kept) {
    if (kept)
        handle_hold(kept);
    if (handles->kept)
        handles_release(handles, handle_number(handles->kept), 1);
    handles->kept = kept;
}

static void end_keeping(void *handles) {
    set_kept(handles, NULL);
}

/* Takes ownership of the copy. Returns false if allocation fails. A set-up's memory is kept anyway. */
static bool keep_copy(struct typed_call *call, void *copy) {
    struct handles *handles = &call->typed->handles;
    bool is_setup = call->definition->kind == HM_DEFINES_SETUP;
    if (is_setup && scratch_defer(&call->scratch, free, copy))
        return true;
    if (is_setup || (!handles->kept && !scratch_defer(&call->scratch, end_keeping, handles))) {
        free(copy);
        return false;
    }
    struct handle *kept = handles_add(handles, &KEPT, copy, NULL);
    if (kept)
        set_kept(handles, kept);
    return kept != NULL;
}

void *hm_keep(const void *bytes, size_t size) {
    struct typed_call *call = call_current(__func__);
    void *copy;
    if (!call)
        return NULL;
    if (posix_memalign(&copy, BINARY_ALIGNMENT, size ? size : 1) != 0 || !keep_copy(call, copy)) {
        call_fail(call, FAILURE_MEMORY, NULL);
        return NULL;
    }
    return size ? memcpy(copy, bytes, size) : copy;
}
