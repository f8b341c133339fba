/* Applies the pacer (dist/flow/pacer.h) to a channel's writes, and gives backpressure to senders that ask (hm_has_room). */
#include "dist/connection/channel_private.h"

static void on_next_batch(struct alarm *alarm) {
    channel_write_later(alarm_owner(alarm, struct channel, next_batch));
}

void pace_begin(struct channel *channel) {
    channel->output.piece = PACER_BATCH;
    channel->unread = platform_unread_open(channel->transport.fd);
    channel->next_batch.fire = on_next_batch;
}

void pace_end(struct channel *channel) {
    alarm_clear(channel->dist->alarms, &channel->next_batch);
    platform_unread_close(channel->unread);
    channel->unread = NULL;
    channel->pacer = (struct pacer){0};
}

/* Pacing ends if the system no longer reports how much the peer has not read. */
static bool may_send_batch(struct channel *channel, struct mono now) {
    size_t unread;
    if (!pacer_wants_look(&channel->pacer, now))
        return false;
    if (platform_unread(channel->unread, &unread))
        return pacer_look(&channel->pacer, unread, channel->wants_room, now);
    pace_end(channel);
    return false;
}

/* Writes the small messages, and with `with_batch` one batch of bulk data. */
static enum output_result write_shared(struct channel *channel, bool with_batch, size_t budget, size_t *written) {
    struct output *output = &channel->output;
    struct pacer *pacer = &channel->pacer;
    output->allowance = with_batch ? PACER_BATCH : 0;
    enum output_result result = output_write(output, &channel->transport, budget, written);
    output->allowance = SIZE_MAX;
    pacer_wrote(pacer, *written, with_batch && channel->wants_room && !pacer->allowance ? PACER_BATCH : 0);
    if (output_has_bulk(output) || (channel->wants_room && !pacer->allowance))
        alarm_set(channel->dist->alarms, &channel->next_batch, pacer->due);
    return result;
}

enum output_result pace_write(struct channel *channel, size_t budget, size_t *written) {
    bool has_bulk = output_has_bulk(&channel->output) || channel->wants_room;
    if (channel->unread && (has_bulk || channel->pacer.has_small)) {
        struct mono now = mono_now();
        bool with_batch = may_send_batch(channel, now);
        if (pacer_begin_write(&channel->pacer, has_bulk, now))
            return write_shared(channel, with_batch, budget, written);
    }
    return output_write(&channel->output, &channel->transport, budget, written);
}

/* ---- backpressure ---- */

static bool has_room(const struct channel *channel) {
    return !channel->busy && output_pending(&channel->output) < ROOM_BYTES && (!channel->pacer.is_pacing || channel->pacer.allowance > 0) &&
           worker_has_credit(channel);
}

bool channel_has_room(struct channel *channel, hm_pid sender) {
    pacer_streams(&channel->pacer, sender);
    return has_room(channel);
}

void channel_want_room(struct channel *channel) {
    channel->wants_room = true;
    channel_write_later(channel);
}

void pace_tell_room(struct channel *channel) {
    if (!channel->wants_room || channel->state != CHANNEL_UP || !has_room(channel))
        return;
    channel->wants_room = false;
    channel->dist->events->on_room(channel->dist->arg, channel);
}
