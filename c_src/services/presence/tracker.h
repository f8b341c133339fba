/*
 * services/presence/tracker: a replica of a Phoenix.Tracker, as the Phoenix.Presence of an application is one.
 *
 * A process with the tracker's name, 'Elixir.MyAppWeb.Presence', holds all its shards; it hears the other nodes through the Phoenix.PubSub
 * that the application uses (phoenix.h) and speaks to their workers directly. Processes of any node are tracked with calls to it, and are
 * watched, not linked, since no crash of ours should end them: one that ends has left.
 *
 * Follows lib/phoenix/tracker.ex and tracker/shard.ex of phoenix_pubsub, and lib/phoenix/presence.ex of phoenix.
 */
#ifndef HM_SERVICES_PRESENCE_TRACKER_H
#define HM_SERVICES_PRESENCE_TRACKER_H

#include "services/presence/tracker_shard.h"
#include "services/pubsub/phoenix.h"

enum { TRACKER_SHARDS_MAX = 128, TRACKER_REPLICAS_MAX = 1024, TRACKER_CLOUD_MAX = 1000000 };

struct tracker {
    char name[PHOENIX_NAME_BYTES];   /* Elixir.MyAppWeb.Presence */
    char pubsub[PHOENIX_NAME_BYTES]; /* Elixir.MyApp.PubSub */
    char adapter[PHOENIX_NAME_BYTES + 32]; /* the group of its first worker on each node, and its name */
    uint32_t shards;
    struct tracker_periods periods;
    uint32_t max_presences; /* of each shard; tracker_start sets it */
    bool has_text_keys;     /* keys=text: it is a Phoenix.Presence, and not a bare Phoenix.Tracker */
    bool for_browsers;      /* who tracks what they can't be told (hm_is_json) is told so */
    /* Called with true when a process gets its first presence. Called with false for each tracked process at the tracker's exit. May be NULL. */
    void (*on_tracking)(hm_node *node, const struct tracker *tracker, hm_pid pid, bool is_tracked);
    struct delivery_limits limits; /* set by tracker_start */
};

/* "MyAppWeb.Presence[,pubsub=MyApp.PubSub][,shards=N][,keys=text|any][,broadcast_period=MS][,max_silent_periods=N][,down_period=MS]
 * [,permdown_period=MS][,clock_sample_periods=N]"; without pubsub, the one that a generated application has. HM_EINVAL and a sentence in why. */
int tracker_parse(const char *text, struct tracker *tracker, char *why, size_t capacity);

/* The shard of a topic. */
uint32_t tracker_shard_of(const struct tracker *tracker, const void *topic, size_t size);
/* The number of the shard in a topic on which shards talk, "phx_presence:NAME_shard3"; -1: another topic. */
int tracker_shard_in(const struct tracker *tracker, const char *topic, size_t size);

#endif
