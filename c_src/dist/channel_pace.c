/* Large messages to a BEAM on this machine go whole, or in helpings (dist/pacer.h) while others share the connection (dist/sharing.h). */
#include "dist/channel_private.h"

/* A BEAM copies what comes in fragments once more, and has memory of up to 512 KiB at hand: it takes half the time that it takes for those of 64 KiB.
 * On a network others would wait too long for such a piece. */
enum { NEAR_PIECE = 256 * 1024 };

static void on_next(struct alarm *alarm) {
    channel_write_later(alarm_owner(alarm, struct channel, next_helping));
}

void pace_begin(struct channel *channel) {
    channel->is_near_beam = true;
    channel->output.piece = NEAR_PIECE;
    channel->unread = platform_unread_open(channel->transport.fd);
    channel->next_helping.fire = on_next;
    pacer_init(&channel->pacer);
}

static size_t next_helping(struct channel *channel) {
    struct mono now = mono_now();
    size_t unread;
    if (!pacer_is_due(&channel->pacer, now))
        return 0;
    if (!platform_unread(channel->unread, &unread)) {
        platform_unread_close(channel->unread);
        channel->unread = NULL;
        return SIZE_MAX;
    }
    return pacer_look(&channel->pacer, unread, now) ? PACER_HELPING : 0;
}

static enum output_result write_helpings(struct channel *channel, size_t budget, size_t *written) {
    struct output *output = &channel->output;
    enum output_result result;
    size_t now;
    *written = 0;
    do {
        output->helping = next_helping(channel);
        result = output_write(output, &channel->transport, budget - *written, &now);
        pacer_wrote(&channel->pacer, now);
        *written += now;
    } while (result == OUTPUT_SERVED && now > 0 && *written < budget && pacer_is_due(&channel->pacer, channel->pacer.looked));
    output->helping = SIZE_MAX;
    if (output_has_bulk(output))
        alarm_set(channel->dist->alarms, &channel->next_helping, channel->pacer.due);
    return result;
}

enum output_result pace_write(struct channel *channel, size_t budget, size_t *written) {
    struct output *output = &channel->output;
    struct sharing *sharing = &channel->sharing;
    if (!channel->is_near_beam || (!output_has_bulk(output) && !sharing->has_met))
        return output_write(output, &channel->transport, budget, written);
    struct mono now = mono_now();
    output->whole = channel->transport.is_plain_tcp ? sharing_whole_bytes(sharing, now) : 0;
    bool is_paced = sharing_is_shared(sharing, now) && channel->unread && output_has_bulk(output);
    enum output_result result = is_paced ? write_helpings(channel, budget, written) : output_write(output, &channel->transport, budget, written);
    sharing_wrote(sharing, *written, now);
    return result;
}

void pace_end(struct channel *channel) {
    alarm_clear(channel->dist->alarms, &channel->next_helping);
    platform_unread_close(channel->unread);
    channel->unread = NULL;
}
