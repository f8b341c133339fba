#include "channels/phoenix/joining.h"

#include <stdlib.h>

struct joining_frame {
    STAILQ_ENTRY(joining_frame) link;
    struct block *frame;
    bool is_presence_diff;
};

void joining_init(struct joining *joining) {
    *joining = (struct joining){.frames = STAILQ_HEAD_INITIALIZER(joining->frames)};
}

void joining_hold(struct joining *joining, struct block *frame, bool is_presence_diff, size_t max_bytes) {
    struct joining_frame *held = joining->size_bytes > max_bytes ? NULL : malloc(sizeof *held);
    if (!held) {
        joining->has_overflowed = true;
        return;
    }
    *held = (struct joining_frame){.frame = block_hold(frame), .is_presence_diff = is_presence_diff};
    STAILQ_INSERT_TAIL(&joining->frames, held, link);
    joining->size_bytes += frame->size;
}

bool joining_send(struct joining *joining, struct websocket *socket, bool with_presence_diffs) {
    const struct joining_frame *held;
    if (joining->has_overflowed)
        return false;
    STAILQ_FOREACH(held, &joining->frames, link)
        if (with_presence_diffs || !held->is_presence_diff)
            websocket_send(socket, held->frame);
    joining_clear(joining);
    return true;
}

void joining_clear(struct joining *joining) {
    for (struct joining_frame *held = STAILQ_FIRST(&joining->frames), *next; held; held = next) {
        next = STAILQ_NEXT(held, link);
        block_release(held->frame);
        free(held);
    }
    joining_init(joining);
}
