/*
 * A node of node_fixture.h, n@host, and on the same loop the dist layer of another one, b@host, which dials it over a socketpair.
 */
#ifndef TEST_UNIT_NODE_NEIGHBOUR_FIXTURE_H
#define TEST_UNIT_NODE_NEIGHBOUR_FIXTURE_H

#include "node_fixture.h"

#include <sys/socket.h>

#include "dist/connection/channel_private.h"
#include "support/dist_pair.h"

struct neighbours {
    struct hm_node *node;
    struct pair pair; /* its loop only */
    struct side other;
    const hm_node_name *name; /* of the node, to the other */
    const hm_node_name *peer; /* of the other, to the node */
};

static inline void neighbours_init(struct neighbours *them) {
    struct hm_node *node = fixture_new();
    *them = (struct neighbours){.node = node, .pair = {.base = node->base, .turn = node->turn, .alarms = node->alarms}};
    side_init(&them->other, &them->pair, "b@host");
    them->name = names_intern(them->other.dist.names, "n@host", 6);
    them->peer = names_intern(node->names, "b@host", 6);
    node->cookie = (char *)(uintptr_t)them->other.cookie;
    const struct dist *dist = &them->other.dist;
    node->dist.flags = dist->flags;
    node->dist.setup_ms = dist->setup_ms;
    node->dist.tick_interval_ms = dist->tick_interval_ms;
    node->dist.tick_intensity = dist->tick_intensity;
    node->dist.max_half_open = dist->max_half_open;
    node->dist.max_frame = dist->max_frame;
    node->dist.max_message = dist->max_message;
    node->dist.max_fragments = dist->max_fragments;
    node->dist.max_depth = dist->max_depth;
    node->dist.output_low = dist->output_low;
}

static inline void neighbours_settle(void) {
    for (int i = 0; i < 5; i++)
        fixture_run();
}

/* The first bytes are on their way. */
static inline void neighbours_dial(struct neighbours *them) {
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    channel_accept(&them->node->dist, fds[1]);
    them->other.downs = 0;
    struct channel *channel = channel_connected(&them->other.dist, them->name, fds[0]);
    them->other.channel = them->other.downs ? NULL : channel; /* without memory it is down at once */
}

static inline void neighbours_connect(struct neighbours *them) {
    neighbours_dial(them);
    neighbours_settle();
}

static inline void neighbours_disconnect(struct neighbours *them) {
    channel_close(them->other.channel);
    them->other.channel = NULL;
    neighbours_settle();
}

static inline bool neighbours_are_connected(const struct neighbours *them) {
    const struct peer *peer = peers_find(them->node, them->peer);
    return peer && peer_is_up(peer);
}

static inline void neighbours_fini(struct neighbours *them) {
    side_fini(&them->other);
    neighbours_settle();
    fixture_free(them->node);
}

#endif
