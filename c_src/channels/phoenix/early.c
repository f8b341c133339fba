#include "channels/phoenix/early.h"

#include <stdlib.h>
#include <string.h>

/* Copies text to *next and advances *next. A null reference stays null. */
static struct hm_text early_copy(struct hm_text text, char **next) {
    if (!text.at)
        return text;
    struct hm_text copy = {memcpy(*next, text.at, text.size), text.size};
    *next += text.size;
    return copy;
}

struct early_event *early_event_new(const struct channel_message *message) {
    size_t size = sizeof(struct early_event) + message->join_ref.size + message->ref.size + message->topic.size + message->event.size + message->payload.size;
    struct early_event *event = malloc(size);
    if (!event)
        return NULL;
    char *next = event->data;
    event->size_bytes = size;
    event->message = *message;
    event->message.join_ref = early_copy(message->join_ref, &next);
    event->message.ref = early_copy(message->ref, &next);
    event->message.topic = early_copy(message->topic, &next);
    event->message.event = early_copy(message->event, &next);
    event->message.payload.bytes = memcpy(next, message->payload.bytes, message->payload.size);
    return event;
}
