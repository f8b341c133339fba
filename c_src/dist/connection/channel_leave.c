/*
 * Closing a socket while the peer sends resets the connection. A BEAM whose write fails then disconnects without reading what has arrived. Its
 * monitors report noconnection instead of shutdown, and our last messages are lost. So we shut down only our direction, and discard input until
 * the BEAM closes, which it does after reading everything.
 *
 * We wait only for BEAMs. Another node may run on this very thread, and a Hermod keeps reading after a failed write.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "dist/connection/channel_private.h"

enum { WRITE_BYTES = 1024 * 1024 }; /* written to one peer before the others get their turn */

static bool discard_input(int fd) {
    char bytes[16 * 1024];
    ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
    return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
}

/* Returns false when there is nothing more to wait for. */
static bool leave_step(struct channel *channel, struct pollfd *watch) {
    if ((watch->revents & ~POLLOUT) && !discard_input(watch->fd))
        return false;
    if (!(watch->revents & POLLOUT))
        return true;
    size_t written;
    enum output_result result = output_write(&channel->output, &channel->transport, WRITE_BYTES, &written);
    channel->stats.bytes_out += written;
    if (result == OUTPUT_FAILED || result == OUTPUT_MEMORY || channel->transport.write_waits)
        return false;
    if (!output_pending(&channel->output)) {
        channel->transport.ops->finish(&channel->transport);
        watch->events = POLLIN;
    }
    return true;
}

void channels_take_leave(struct channel *const channels[], size_t count) {
    channels_take_leave_by(channels, count, mono_after_ms(mono_now(), CHANNEL_LEAVE_MS));
}

void channels_take_leave_by(struct channel *const channels[], size_t count, struct mono end) {
    struct pollfd *watches = count ? calloc(count, sizeof *watches) : NULL;
    size_t left = 0;
    if (!watches)
        return;
    for (size_t i = 0; i < count; i++) {
        bool is_awaited = channels[i]->beam && channels[i]->transport.ops->finish;
        watches[i] = (struct pollfd){.fd = is_awaited ? channels[i]->transport.fd : -1, .events = POLLIN | POLLOUT};
        left += is_awaited;
        channels[i]->is_leaving = !channels[i]->dist->is_worker;
    }
    for (int64_t ms = mono_ms_between(mono_now(), end); left && ms > 0; ms = mono_ms_between(mono_now(), end)) {
        int ready = poll(watches, count, (int)ms);
        if (ready < 0 && errno != EINTR)
            break;
        for (size_t i = 0; ready > 0 && i < count; i++) {
            if (watches[i].revents && !leave_step(channels[i], &watches[i])) {
                watches[i].fd = -1;
                left--;
            }
        }
    }
    free(watches);
}
