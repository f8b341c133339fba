/* A GenStage producer: 1, 2, 3 ... as many as are asked for. The messages are those of lib/gen_stage.ex, "Message protocol". */
#include <stdlib.h>

#include "servers.h"

static int init(hm_process *self, void *argument) {
    (void)argument;
    int64_t *next = calloc(1, sizeof *next);
    hm_set_data(self, next);
    return next ? 0 : HM_ENOMEM;
}

static void tell(hm_process *self, hm_pid consumer, hm_term tag, hm_term what) {
    hm_sendf(self, hm_to_pid(consumer), "{'$gen_consumer', {~p, ~t}, ~t}", hm_self(self), tag, what);
}

static void produce(hm_process *self, hm_pid consumer, hm_term tag, int64_t count) {
    int64_t *next = hm_data(self);
    hm_build *events = hm_build_new();
    if (!events)
        return;
    hm_put_list(events, (uint32_t)count);
    for (int64_t i = 0; i < count; i++)
        hm_put_int64(events, ++*next);
    hm_put_nil(events);
    tell(self, consumer, tag, hm_build_term(events));
    hm_build_free(events);
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    hm_term pid, tag, reason, what;
    hm_pid consumer;
    int64_t count;
    if (!hm_match(message, "{'$gen_producer', {~t, ~t}, ~t}", &pid, &tag, &what) || !hm_get_pid(hm_node_of(self), pid, &consumer))
        return HM_UNKNOWN;
    if (hm_match(what, "{ask, ~i}", &count)) {
        produce(self, consumer, tag, count);
    } else if (hm_match(what, "{cancel, ~t}", &reason)) {
        hm_build *cancel = hm_build_new();
        if (cancel) {
            hm_put_format(cancel, "{cancel, ~t}", reason);
            tell(self, consumer, tag, hm_build_term(cancel));
        }
        hm_build_free(cancel);
    }
    return HM_CONTINUE; /* subscriptions need no answer */
}

static void terminate(hm_process *self, hm_term reason) {
    (void)reason;
    free(hm_data(self));
}

/* GenStage.stream casts {'$demand', forward} to the producers that it subscribes to. */
static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    (void)self;
    return hm_match(message, "{'$demand', _}") ? HM_CONTINUE : HM_UNKNOWN;
}

const struct hm_server_class ticks = {.module = "ticks", .init = init, .info = on_info, .cast = on_cast, .terminate = terminate};
