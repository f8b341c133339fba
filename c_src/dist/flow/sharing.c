#include "dist/flow/sharing.h"

#include "dist/wire/frame.h"

enum {
    MUCH_SMALLER = 16,
    MUCH_UNREAD = 32 * 1024,
    FAST_BYTES = 16 * 1024 * 1024, /* more than the buffers of a tunnel take, */
    FAST_MS = 100,                 /* in this time */
};

void sharing_queued(struct sharing *sharing, hm_pid sender, size_t size, size_t behind) {
    if (size > 0 && size < sharing->large_bytes / MUCH_SMALLER && !hm_pid_equal(sender, sharing->large_sender)) {
        sharing->has_small = true;
        if (behind > FRAME_PIECE)
            sharing->has_met = true;
    }
    if (size > FRAME_PIECE) {
        sharing->large_sender = sender;
        sharing->large_bytes = size;
    }
}

void sharing_streams(struct sharing *sharing, hm_pid sender) {
    sharing->large_sender = sender;
    if (sharing->large_bytes < FRAME_PIECE)
        sharing->large_bytes = FRAME_PIECE;
}

void sharing_unread(struct sharing *sharing, size_t unread) {
    if (sharing->has_small && unread > MUCH_UNREAD)
        sharing->has_met = true;
}

void sharing_before_write(struct sharing *sharing, bool has_much, struct mono now) {
    if (sharing->has_small && !has_much && !sharing_is_shared(sharing, now))
        sharing->large_bytes = 0;
    sharing->has_small = false;
}

void sharing_wrote(struct sharing *sharing, size_t size, struct mono now) {
    if (mono_ms_between(sharing->window_start, now) >= FAST_MS) {
        sharing->window_start = now;
        sharing->window_bytes = 0;
    }
    sharing->window_bytes += size;
    if (sharing->window_bytes >= FAST_BYTES)
        sharing->is_fast = true;
}

bool sharing_is_shared(struct sharing *sharing, struct mono now) {
    if (sharing->has_met)
        sharing->shared_until = mono_after_ms(now, SHARING_HOLD_MS);
    sharing->has_met = false;
    return now.ns < sharing->shared_until.ns;
}

size_t sharing_whole_bytes(struct sharing *sharing, struct mono now) {
    return sharing->is_fast && !sharing_is_shared(sharing, now) ? SHARING_WHOLE_BYTES : 0;
}
