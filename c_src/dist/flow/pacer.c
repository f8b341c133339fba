#include "dist/flow/pacer.h"

#include "dist/wire/frame.h"

enum {
    MUCH_SMALLER = 16,
    MUCH_UNREAD = 32 * 1024,
    LEFT_OVER = 128 * 1024,   /* may be unread when the next batch is sent, so the peer never waits */
    LATELY = 2 * PACER_BATCH,
    BYTES_PER_NS = 2,         /* the rate at which a BEAM reads. Measuring it gains nothing, since a check that comes too early is repeated */
    SHORTEST_NS = 20 * 1000,  /* below this a timer costs more than it gains */
    LONGEST_NS = 1000 * 1000,
};

/* ---- who shares the connection ---- */

void pacer_queued(struct pacer *pacer, hm_pid sender, size_t size, size_t behind) {
    if (size > 0 && size < pacer->bulk_size / MUCH_SMALLER && !hm_pid_equal(sender, pacer->bulk_sender)) {
        pacer->has_small = true;
        if (behind > FRAME_PIECE)
            pacer->has_met = true;
    }
    if (size > FRAME_PIECE) {
        pacer->bulk_sender = sender;
        pacer->bulk_size = size;
    }
}

void pacer_streams(struct pacer *pacer, hm_pid sender) {
    pacer->bulk_sender = sender;
    if (pacer->bulk_size < FRAME_PIECE)
        pacer->bulk_size = FRAME_PIECE;
}

bool pacer_begin_write(struct pacer *pacer, bool has_bulk, struct mono now) {
    if (pacer->has_met)
        pacer->shared_until = mono_after_ms(now, PACER_HOLD_MS);
    pacer->is_pacing = now.ns < pacer->shared_until.ns;
    if (pacer->has_small && !has_bulk && !pacer->is_pacing)
        pacer->bulk_size = 0;
    pacer->has_small = pacer->has_met = false;
    return pacer->is_pacing;
}

/* ---- batches ---- */

void pacer_spend(struct pacer *pacer, size_t size) {
    size_t work = size + PACER_MESSAGE_WORK;
    pacer->allowance -= work < pacer->allowance ? work : pacer->allowance;
    pacer->messages++;
}

static void wait_until_read(struct pacer *pacer) {
    int64_t wait = pacer->unread > LEFT_OVER ? (int64_t)((pacer->unread - LEFT_OVER) / BYTES_PER_NS) : 0;
    wait = wait < SHORTEST_NS ? 0 : wait + pacer->stalled_ns;
    pacer->due.ns = pacer->looked.ns + (wait < LONGEST_NS ? wait : LONGEST_NS);
}

bool pacer_wants_look(const struct pacer *pacer, struct mono now) {
    return pacer->has_small || (now.ns < pacer->shared_until.ns && now.ns >= pacer->due.ns);
}

bool pacer_look(struct pacer *pacer, size_t unread, bool are_small, struct mono now) {
    if (pacer->has_small && unread > MUCH_UNREAD)
        pacer->has_met = true;
    if (are_small && pacer->bytes)
        unread += (size_t)((double)unread * (double)(pacer->messages * PACER_MESSAGE_WORK) / (double)pacer->bytes);
    pacer->stalled_ns = unread == pacer->unread ? pacer->stalled_ns + SHORTEST_NS : 0;
    pacer->unread = unread;
    pacer->looked = now;
    wait_until_read(pacer);
    return now.ns >= pacer->due.ns;
}

void pacer_wrote(struct pacer *pacer, size_t size, size_t granted) {
    pacer->allowance += granted;
    pacer->unread += size + granted;
    wait_until_read(pacer);
    pacer->bytes += size;
    while (pacer->bytes + pacer->messages * PACER_MESSAGE_WORK > LATELY) {
        pacer->bytes /= 2;
        pacer->messages /= 2;
    }
}
