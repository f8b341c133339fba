/*
 * Repairs what browsers know of presences, after a tracker or its Phoenix.PubSub has restarted.
 *
 * A new tracker has none of the old one's presences. In Phoenix, a link ends each tracked channel, and phoenix.js joins again.
 * Here a channel ends only when its tracker is back, so that the server can track it again. It stays if its server has done that by itself.
 */
#include "channels/private.h"

#include <string.h>

#include <hermod/metrics.h>

enum { REPAIR_MS = 1000 }; /* for a server that monitors the tracker, and tracks its channels again */

static void recovery_note_tracking(hm_node *node, const struct tracker *tracker, hm_pid pid, bool is_tracked) {
    struct channel *channel = channel_of(node, pid);
    if (channel && !is_tracked)
        channel->lost_tracker = tracker->name;
    else if (channel && channel->lost_tracker == tracker->name)
        channel->lost_tracker = NULL;
}

bool recovery_needs_join(const struct channel *channel) {
    const hm_node *node = channel->all->node;
    if (channel->lost_tracker && hm_whereis(node, channel->lost_tracker).node)
        return true;
    hm_pid current = hm_whereis(node, channel->tracker);
    return current.node && !hm_pid_equal(current, channel->tracker_pid);
}

void recovery_end_channels(struct channels *all) {
    struct channel *channel;
    size_t count = 0;
    for (size_t i = 0; i < all->options.route_count; i++)
        TAILQ_FOREACH(channel, &all->asked[i].channels, in_asked)
            if (channel->audience && recovery_needs_join(channel)) {
                channel_join_again(channel, "no_presence");
                count++;
            }
    channels_report_rejoin(all, count, "their tracker has restarted");
}

static int recovery_on_tracker(hm_process *self, void *arg, hm_pid pid) {
    unsigned char room[HM_ATOM_ROOM];
    (void)arg, (void)pid;
    if (hm_send_after(self, REPAIR_MS, hm_atom_in(room, "tracker_returned"), NULL) != HM_OK)
        recovery_end_channels(hm_data(self));
    return HM_OK;
}

int recovery_follow_trackers(struct channels *all) {
    int error = HM_OK;
    for (size_t i = 0; i < all->options.tracker_count && !error; i++) {
        all->options.trackers[i].on_tracking = recovery_note_tracking;
        error = hm_follow(all->self, all->options.trackers[i].name, recovery_on_tracker, NULL);
    }
    return error;
}

static void recovery_send_lists(struct channels *all, const char *tracker) {
    struct channel *channel;
    for (size_t i = 0; i < all->options.route_count; i++)
        TAILQ_FOREACH(channel, &all->asked[i].channels, in_asked)
            if (channel->audience && channel->tracker && strcmp(channel->tracker, tracker) == 0) {
                presence_lists_change(channel->audience);
                presence_list_want(channel, hm_text_of(tracker));
            }
}

void recovery_on_pubsub(struct channels *all, const char *pubsub) {
    for (size_t i = 0; i < all->options.tracker_count; i++)
        if (strcmp(all->options.trackers[i].pubsub, pubsub) == 0)
            recovery_send_lists(all, all->options.trackers[i].name);
}
