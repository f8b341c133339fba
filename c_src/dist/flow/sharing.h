/*
 * dist/flow/sharing: whether large messages have a connection to a BEAM on this machine to themselves.
 *
 * Fragments and helpings (dist/flow/pacer.h) let small messages pass, and cost up to half of the rate: a BEAM copies fragments once more. So large messages
 * go whole and at once until a much smaller one of another process has to queue behind them. That one waits for one large message and the sockets'
 * content; those that follow it within SHARING_HOLD_MS do not. A stream of small messages whose sender asks for room (dist/flow/room.h) counts as large ones.
 *
 * A BEAM counts frames, not bytes, as signs of life, and a local address may be the mouth of a slow tunnel. So only a peer that was seen to be fast gets
 * large frames.
 *
 * Pure: time is given. One for each channel, all zero at first.
 */
#ifndef HM_DIST_SHARING_H
#define HM_DIST_SHARING_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"
#include <hermod/term.h>

enum {
    SHARING_HOLD_MS = 250,
    SHARING_WHOLE_BYTES = 32 * 1024 * 1024, /* some 10 ms of the connection */
};

struct sharing {
    hm_pid large_sender; /* of the last large message, or of a stream */
    size_t large_bytes;  /* 0: nothing of that kind is under way */
    bool has_small;      /* a small message of another process was queued, since sharing_before_write */
    bool has_met;        /* and stands behind much, since sharing_is_shared */
    struct mono shared_until;
    bool is_fast;
    struct mono window_start;
    size_t window_bytes;
};

/* A payload of this size is queued behind so many bytes. */
void sharing_queued(struct sharing *sharing, hm_pid sender, size_t size, size_t behind);
/* This process sends much, in messages of any size. */
void sharing_streams(struct sharing *sharing, hm_pid sender);
/* So many bytes stand before what is queued, in the sockets. */
void sharing_unread(struct sharing *sharing, size_t unread);
/* What is queued is about to be written. has_much: more than small messages waits. */
void sharing_before_write(struct sharing *sharing, bool has_much, struct mono now);
void sharing_wrote(struct sharing *sharing, size_t size, struct mono now);
bool sharing_is_shared(struct sharing *sharing, struct mono now);
/* Payloads up to this size need no fragments now. */
size_t sharing_whole_bytes(struct sharing *sharing, struct mono now);

#endif
