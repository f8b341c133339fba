#include "channels/phoenix/relayed.h"

#include <stdlib.h>

struct relayed_frame {
    TAILQ_ENTRY(relayed_frame) link;
    struct block *frame;
    uint64_t number;
    hm_pid but;
};

void relayed_init(struct relayed *relayed) {
    *relayed = (struct relayed){0};
    TAILQ_INIT(&relayed->frames);
}

static void relayed_trim(struct relayed *relayed, size_t max_bytes) {
    for (struct relayed_frame *oldest = TAILQ_FIRST(&relayed->frames), *next; oldest && relayed->size_bytes > max_bytes; oldest = next) {
        next = TAILQ_NEXT(oldest, link);
        TAILQ_REMOVE(&relayed->frames, oldest, link);
        relayed->size_bytes -= sizeof *oldest + oldest->frame->size;
        block_release(oldest->frame);
        free(oldest);
    }
}

bool relayed_add(struct relayed *relayed, struct block *frame, hm_pid but, size_t max_bytes) {
    struct relayed_frame *kept = malloc(sizeof *kept);
    if (!kept)
        return false;
    size_t size_bytes = sizeof *kept + frame->size;
    relayed_trim(relayed, max_bytes > size_bytes ? max_bytes - size_bytes : 0);
    *kept = (struct relayed_frame){.frame = block_hold(frame), .number = ++relayed->count, .but = but};
    TAILQ_INSERT_TAIL(&relayed->frames, kept, link);
    relayed->size_bytes += size_bytes;
    return true;
}

bool relayed_send(const struct relayed *relayed, uint64_t count, struct websocket *socket, hm_pid channel) {
    const struct relayed_frame *first = NULL;
    for (const struct relayed_frame *kept = TAILQ_LAST(&relayed->frames, relayed_frames); kept && kept->number > count;
         kept = TAILQ_PREV(kept, relayed_frames, link))
        first = kept;
    bool is_whole = !first || first->number == count + 1;
    for (; first; first = TAILQ_NEXT(first, link))
        if (!hm_pid_equal(first->but, channel))
            websocket_send(socket, first->frame);
    return is_whole;
}

void relayed_clear(struct relayed *relayed) {
    relayed_trim(relayed, 0);
}
