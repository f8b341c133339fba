#include "cli/node/loop.h"

#include <stddef.h>

#include <event2/event.h>

struct event_base *loop_new(void) {
    struct event_base *base = NULL;
    struct event_config *config = event_config_new();
    if (config && event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK) == 0)
        base = event_base_new_with_config(config);
    if (config)
        event_config_free(config);
    return base;
}

void loop_discard(struct event_base *base) {
    if (!base)
        return;
    event_base_free(base);
    event_set_log_callback(NULL);
}

/* A callback that a stream had put off holds the stream until it was called, and event_base_free only forgets it. */
void loop_free(struct event_base *base) {
    if (base)
        event_base_loop(base, EVLOOP_NONBLOCK);
    loop_discard(base);
}
