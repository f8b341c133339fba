#include "channels/phoenix/relayed.h"

#include <stdlib.h>

struct relayed {
    size_t holds;
    struct relayed *next; /* NULL at the end, which has no frame yet */
    struct block *frame;
    hm_pid but;
};

static struct relayed *relayed_new(size_t holds) {
    struct relayed *place = calloc(1, sizeof *place);
    if (place)
        place->holds = holds;
    return place;
}

struct relayed *relayed_hold(struct relayed **end) {
    if (!*end && !(*end = relayed_new(1)))
        return NULL;
    (*end)->holds++;
    return *end;
}

void relayed_release(struct relayed *place) {
    while (place && --place->holds == 0) {
        struct relayed *next = place->next;
        block_release(place->frame);
        free(place);
        place = next;
    }
}

bool relayed_add(struct relayed **end, struct block *frame, hm_pid but) {
    struct relayed *last = *end;
    if (!last || last->holds == 1) /* no channel waits */
        return true;
    if (!(last->next = relayed_new(2)))
        return false;
    last->frame = block_hold(frame);
    last->but = but;
    last->holds--;
    *end = last->next;
    return true;
}

void relayed_send(const struct relayed *place, struct websocket *socket, hm_pid channel) {
    for (; place && place->next; place = place->next)
        if (!hm_pid_equal(place->but, channel))
            websocket_send(socket, place->frame);
}
