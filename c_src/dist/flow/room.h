/*
 * dist/flow/room: how much a process that asks (hm_has_room) may send before it waits.
 *
 * Small messages keep their order, so nothing can pass a flood of them: only its sender can keep the line short. Mostly it has room while little waits to
 * be written. While others share the connection (dist/flow/sharing.h) it gets helpings, as large messages do (dist/flow/pacer.h). These are measured in the
 * peer's work, to which each message adds as much as ROOM_MESSAGE bytes do.
 *
 * Arithmetic only. One for each channel, all zero at first.
 */
#ifndef HM_DIST_ROOM_H
#define HM_DIST_ROOM_H

#include <stdbool.h>
#include <stddef.h>

enum {
    ROOM_BYTES = 256 * 1024, /* may wait to be written: enough for a socket that has become empty */
    ROOM_MESSAGE = 5 * 1024,
};

struct room {
    bool is_wanted;         /* somebody waits for it */
    bool is_rationed;       /* in helpings, */
    size_t helping;         /* and what is left of the last */
    size_t bytes, messages; /* that went lately, while it was */
};

static inline bool room_is_left(const struct room *room, size_t pending) {
    return pending < ROOM_BYTES && (!room->is_rationed || room->helping > 0);
}
/* While it is rationed: a small message is queued; so many bytes were written, of any messages. */
void room_take(struct room *room, size_t size);
void room_wrote(struct room *room, size_t size);
/* The work that so many bytes of what went lately are for the peer. */
size_t room_work(const struct room *room, size_t bytes);

#endif
