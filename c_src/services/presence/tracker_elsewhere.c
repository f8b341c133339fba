/*
 * Detects whether other nodes have more shards than this one. Most topics then belong to different shards on the two sides, and look empty to both.
 *
 * Replicas do not report their shard count, but each shard broadcasts on its own topic. So this process also subscribes to the topics of the next MORE shards,
 * which it does not have. That covers the usual shard counts.
 */
#include <stdlib.h>

#include "services/presence/tracker_private.h"

enum { MORE = 15, QUIET_TICKS = 1 /* shards that were started together broadcast in the same period */ };

void tracker_elsewhere_subscribe(struct tracker_process *server) {
    struct tracker_elsewhere *elsewhere = &server->elsewhere;
    if (!elsewhere->shards && !(elsewhere->shards = calloc(MORE, sizeof *elsewhere->shards)))
        return;
    for (unsigned i = 0; !elsewhere->told && i < MORE; i++) {
        struct tracker_own_shard *shard = &elsewhere->shards[i];
        if (!shard->topic) {
            char topic[TRACKER_TOPIC_BYTES];
            shard->server = server;
            if (!(shard->topic = hm_build_new()))
                return;
            tracker_write_topic(server->tracker, server->tracker->shards + i, topic);
            hm_put_text(shard->topic, topic);
        }
        if (hm_build_error(shard->topic)) { /* no memory: the next tick tries again */
            hm_build_free(shard->topic);
            shard->topic = NULL;
            return;
        }
        tracker_subscribe(shard);
    }
}

bool tracker_elsewhere_hear(struct tracker_process *server, const char *topic, size_t size) {
    struct tracker all = *server->tracker;
    all.shards = TRACKER_SHARDS_MAX;
    int number = tracker_shard_in(&all, topic, size);
    if (number < 0)
        return false;
    if ((unsigned)number + 1 > server->elsewhere.most) {
        server->elsewhere.most = (unsigned)number + 1;
        server->elsewhere.ticks = 0;
    }
    return true;
}

void tracker_elsewhere_tick(struct tracker_process *server) {
    struct tracker_elsewhere *elsewhere = &server->elsewhere;
    tracker_elsewhere_subscribe(server);
    if (!elsewhere->most || elsewhere->told || elsewhere->ticks++ < QUIET_TICKS)
        return;
    elsewhere->told = true;
    hm_log(server->self, HM_LOG_WARN, "presence.shards",
           "%s has at least %u shards elsewhere and %u here, so most topics look empty to the other side: give all nodes the same number "
           "(pool_size there, shards= here)",
           server->tracker->name, elsewhere->most, server->tracker->shards);
}

void tracker_elsewhere_free(struct tracker_process *server) {
    for (unsigned i = 0; server->elsewhere.shards && i < MORE; i++)
        hm_build_free(server->elsewhere.shards[i].topic);
    free(server->elsewhere.shards);
}
