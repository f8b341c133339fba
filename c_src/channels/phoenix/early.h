/*
 * channels/phoenix/early: an event that a browser sent before the server answered its join. It waits in its channel until then.
 *
 * Owns a copy of the message. Any thread.
 */
#ifndef HM_CHANNELS_PHOENIX_EARLY_H
#define HM_CHANNELS_PHOENIX_EARLY_H

#include <sys/queue.h>

#include "channels/phoenix/message.h"

struct early_event {
    STAILQ_ENTRY(early_event) link;
    size_t size_bytes;              /* of the whole allocation */
    struct channel_message message; /* points into data */
    char data[];
};
STAILQ_HEAD(early_events, early_event);

/* Keeps a copy of message. Release the result with free. NULL without memory. */
struct early_event *early_event_new(const struct channel_message *message);

#endif
