/*
 * dist/flow/pacer: keeps small messages from waiting behind bulk data, on a connection to a BEAM on this machine.
 *
 * Bulk data is large messages, and the small messages of a sender that asks hm_has_room. It is written at full speed until a much smaller message of another
 * process has to queue behind it. The connection then counts as shared for PACER_HOLD_MS. On a shared connection bulk data goes in batches, and the next
 * batch goes when the peer has nearly read the last one. So the peer's socket, which holds some 500 KB, stays almost empty.
 *
 * A batch is measured in the peer's work: each small message counts as PACER_MESSAGE_WORK bytes more than it has.
 *
 * vmsplice would be faster than writing. But the peer would then read our memory itself, also after lent memory was given back.
 *
 * This module only computes, and is given the time. There is one for each channel, all zero at first. channel_pace.c applies it.
 */
#ifndef HM_DIST_PACER_H
#define HM_DIST_PACER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"
#include <hermod/term.h>

enum {
    /* A batch is also the size of a fragment. A BEAM receives fragments of this size in half the time it needs for fragments of 64 KiB. On a network, other
     * messages would wait too long for such a fragment. */
    PACER_BATCH = 256 * 1024,
    PACER_MESSAGE_WORK = 5 * 1024,
    PACER_HOLD_MS = 250,
};

struct pacer {
    hm_pid bulk_sender;
    size_t bulk_size;  /* the size of the bulk messages; 0 if there is no bulk data */
    bool has_small;    /* another process has queued a small message since the last write */
    bool has_met;      /* and that message waits behind bulk data */
    struct mono shared_until;

    bool is_pacing;    /* the connection was shared at the last write */
    size_t unread;     /* the peer's pending work at the last check, plus what was written since */
    int64_t stalled_ns; /* grows while the peer reads nothing */
    struct mono looked, due;

    size_t allowance;       /* what is left of the batch for senders that ask */
    size_t bytes, messages; /* written recently */
};

/* Records that a payload of this size was queued after this many bytes. */
void pacer_queued(struct pacer *pacer, hm_pid sender, size_t size, size_t behind);
/* Records that this process sends bulk data, whatever the size of its messages. */
void pacer_streams(struct pacer *pacer, hm_pid sender);
/* Counts a small message against the allowance, while the pacer is pacing. */
void pacer_spend(struct pacer *pacer, size_t size);

/* Whether the next write needs to know how much the peer has not read. */
bool pacer_wants_look(const struct pacer *pacer, struct mono now);
/* Records how many bytes the peer has not read. `are_small` says that the bulk data consists of small messages. Returns whether a batch may be
 * sent now. */
bool pacer_look(struct pacer *pacer, size_t unread, bool are_small, struct mono now);
/* Call it before a write. `has_bulk` says that bulk data is waiting. Returns whether the connection is shared. */
bool pacer_begin_write(struct pacer *pacer, bool has_bulk, struct mono now);
/* Call it after a write on a shared connection. `granted` is the allowance that senders got with this write. */
void pacer_wrote(struct pacer *pacer, size_t size, size_t granted);

#endif
