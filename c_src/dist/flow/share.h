/*
 * dist/flow/share: counts what the senders that obey backpressure add to a connection which others keep full.
 *
 * All senders that ask the same question have one share. So their number does not matter to a peer that reads nothing. A share recovers by a part of the
 * bytes that the peer reads. The part for hm_has_room is small, because a stream can wait, and a live feed beside it may need most of the link.
 *
 * A sender that may go on gets a permit. It lasts until the connection's next flush, or until another sender gets one. Only what is sent with a permit
 * uses a share, so a server that has asked once does not spend the share on its later replies.
 *
 * Owned by one channel. It does no I/O, and channel_pace.c compares the counts with their limits.
 *
 * On a full connection, a sender may go on in these cases:
 *
 * - After hm_is_busy_for, which the services, hm_post and the C client ask too: if its message would wait behind at most --output-low. This share is
 *   --output-high, and then half of what the peer reads.
 * - After hm_has_room: if the peer is not busy for it, less than 256 KiB of its large messages and broadcasts wait, and small messages fill less than
 *   half of --output-high. This share is 256 KiB, and then a sixteenth of what the peer reads.
 * - After hm_is_busy: only if the peer is not busy.
 *
 * So a frozen peer can hold both shares and two messages more. A busy connection gives no share in a worker, or if it holds over a quarter of
 * --output-max. The shares need an --output-low of about 512K or more. For --output-max, a message to many processes counts once, plus 12 to 15 bytes
 * for each receiver.
 *
 * A process that asks hm_has_room, but leaves the sending to another process or a thread, gets no share, and waits until the connection is nearly
 * empty. We assume that for good if it has asked and then sent to a local process, started a process or a job, or called hm_post. We also assume it
 * after two permits in a row with which it has sent nothing, until it sends.
 */
#ifndef HM_DIST_SHARE_H
#define HM_DIST_SHARE_H

#include <hermod/term.h>

enum { BUSY_SHARE_DIVISOR = 2, ROOM_SHARE_DIVISOR = 16 };

struct permit {
    hm_pid sender;
    bool is_open;
    bool for_room, for_busy; /* the shares that it uses */
    bool was_full;           /* only the share gave room */
    bool has_sent;
    size_t pending_bytes; /* of the connection, after its latest message */
    size_t wire_bytes;    /* the same for the wire lane */
};

struct shares {
    struct permit permit;
    size_t room_bytes, busy_bytes; /* used by those who ask hm_has_room, and hm_is_busy_for */
    size_t overtaking_bytes;       /* as busy_bytes, but only what went to the wire lane */
};

/* Call it after each queued message. The two sizes include that message. */
static inline void shares_note_queued(struct shares *shares, const hm_pid *sender, size_t pending_bytes, size_t wire_bytes) {
    struct permit *permit = &shares->permit;
    if (!permit->is_open)
        return;
    if (sender->id == permit->sender.id) {
        size_t size = pending_bytes > permit->pending_bytes ? pending_bytes - permit->pending_bytes : 0; /* a worker also writes between two flushes */
        permit->has_sent = true;
        if (permit->for_room)
            shares->room_bytes += size;
        if (permit->for_busy) {
            shares->busy_bytes += size;
            shares->overtaking_bytes += wire_bytes > permit->wire_bytes ? size : 0;
        }
    }
    permit->pending_bytes = pending_bytes;
    permit->wire_bytes = wire_bytes;
}

/* Returns how much of a share is still used after a write. */
static inline size_t share_after_write(size_t used_bytes, size_t recovered_bytes, size_t max_bytes) {
    size_t left = used_bytes > recovered_bytes ? used_bytes - recovered_bytes : 0;
    return left < max_bytes ? left : max_bytes;
}

#endif
