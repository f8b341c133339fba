/*
 * To a BEAM on this machine large messages go whole, and who asks for room has it (dist/flow/room.h). While others share the connection
 * (dist/flow/sharing.h) both get helpings (dist/flow/pacer.h).
 */
#include "dist/connection/channel_private.h"

static void on_next(struct alarm *alarm) {
    channel_write_later(alarm_owner(alarm, struct channel, next_helping));
}

void pace_begin(struct channel *channel) {
    channel->is_near_beam = true;
    channel->output.piece = PACER_HELPING;
    channel->unread = platform_unread_open(channel->transport.fd);
    channel->next_helping.fire = on_next;
    pacer_init(&channel->pacer);
}

static bool has_much(const struct channel *channel) {
    return output_has_bulk(&channel->output) || channel->room.is_wanted;
}

static size_t next_helping(struct channel *channel, struct mono now) {
    size_t unread;
    if (!pacer_is_due(&channel->pacer, now))
        return 0;
    if (!platform_unread(channel->unread, &unread)) {
        platform_unread_close(channel->unread);
        channel->unread = NULL;
        return SIZE_MAX;
    }
    sharing_unread(&channel->sharing, unread);
    return pacer_look(&channel->pacer, channel->room.is_wanted ? room_work(&channel->room, unread) : unread, now);
}

static enum output_result write_helpings(struct channel *channel, size_t helping, size_t budget, size_t *written) {
    struct output *output = &channel->output;
    struct pacer *pacer = &channel->pacer;
    enum output_result result;
    *written = 0;
    for (;; helping = next_helping(channel, mono_now())) {
        size_t size, given = 0;
        if (channel->room.is_wanted && !channel->room.helping)
            given = channel->room.helping = helping;
        output->piece = pacer_piece(pacer);
        output->helping = helping;
        result = output_write(output, &channel->transport, budget - *written, &size);
        *written += size;
        room_wrote(&channel->room, size);
        if (!channel->unread)
            break;
        if (helping)
            pacer_wrote(pacer, size + given);
        if (result != OUTPUT_SERVED || !helping || *written >= budget || !pacer_is_due(pacer, pacer->looked))
            break;
    }
    output->helping = SIZE_MAX;
    output->piece = PACER_HELPING;
    if (output_has_bulk(output) || (channel->room.is_wanted && !channel->room.helping))
        alarm_set(channel->dist->alarms, &channel->next_helping, pacer->due);
    return result;
}

enum output_result pace_write(struct channel *channel, size_t budget, size_t *written) {
    struct output *output = &channel->output;
    struct sharing *sharing = &channel->sharing;
    if (!channel->is_near_beam || (!has_much(channel) && !sharing->has_small))
        return output_write(output, &channel->transport, budget, written);
    struct mono now = mono_now();
    size_t helping = 0;
    if (sharing->has_small)
        pacer_hear(&channel->pacer, now);
    if (channel->unread && (sharing->has_small || sharing_is_shared(sharing, now)))
        helping = next_helping(channel, now);
    channel->room.is_rationed = sharing_is_shared(sharing, now) && channel->unread;
    output->whole = channel->transport.is_plain_tcp ? sharing_whole_bytes(sharing, now) : 0;
    sharing_before_write(sharing, has_much(channel), now);
    enum output_result result =
        channel->room.is_rationed ? write_helpings(channel, helping, budget, written) : output_write(output, &channel->transport, budget, written);
    sharing_wrote(sharing, *written, now);
    return result;
}

void pace_end(struct channel *channel) {
    alarm_clear(channel->dist->alarms, &channel->next_helping);
    platform_unread_close(channel->unread);
    channel->unread = NULL;
}

/* ---- room ---- */

static bool has_room(const struct channel *channel) {
    return !channel->busy && room_is_left(&channel->room, output_pending(&channel->output)) && worker_has_credit(channel);
}

bool channel_has_room(struct channel *channel, hm_pid sender) {
    sharing_streams(&channel->sharing, sender);
    return has_room(channel);
}

void channel_want_room(struct channel *channel) {
    channel->room.is_wanted = true;
    channel_write_later(channel);
}

void pace_tell_room(struct channel *channel) {
    if (!channel->room.is_wanted || channel->state != CHANNEL_UP || !has_room(channel))
        return;
    channel->room.is_wanted = false;
    channel->dist->events->on_room(channel->dist->arg, channel);
}
