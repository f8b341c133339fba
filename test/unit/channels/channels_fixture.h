/*
 * A node of its own without connections, with the daemon's services, and browsers in it. `rooms' is the server of the topics room:*; who may join news:* only
 * listens.
 */
#ifndef TEST_UNIT_CHANNELS_CHANNELS_FIXTURE_H
#define TEST_UNIT_CHANNELS_CHANNELS_FIXTURE_H

#include "support/service_config.h"
#include "unit/channels/websocket/socket_fixture.h"

#include <hermod/log.h>
#include <hermod/server.h>

#include "channels/channels.h"
#include "node/node.h"
#include "services/services.h"
#include "support/listening.h"

enum { MAX_OUTPUT = 100000 };

struct world {
    struct event_base *base;
    hm_node *node;
    struct channel_route routes[2];
    struct channels *channels;
    struct log log;
    hm_process *hand; /* does what the test wants done */
    hm_pid channel;   /* whom `rooms' was asked to let in last */
    hm_from *later;   /* who waits for its answer */
    unsigned asked;
};

/* ---- the server ---- */

static inline int keep_world(hm_process *self, void *argument) {
    hm_set_data(self, argument);
    return HM_OK;
}

/* Events: echo; params, which answers those of the socket; others wait in `later', as who joins room:later. */
static inline enum hm_verdict rooms_call(hm_process *self, hm_term request, const hm_from *from) {
    struct world *world = hm_data(self);
    struct hm_text what;
    hm_term payload, socket, pid;
    world->asked++;
    if (hm_match(request, "{join, ~b, ~t, ~t}", &what, &payload, &socket)) {
        assert_true(hm_map_get_atom(socket, "channel_pid", &pid) && hm_get_pid(world->node, pid, &world->channel));
        if (what.size != 10 || memcmp(what.at, "room:later", 10) != 0)
            return hm_reply(self, from, "ok");
    } else {
        assert_true(hm_match(request, "{handle_in, ~b, ~t, ~t}", &what, &payload, &socket));
        if (what.size == 4 && memcmp(what.at, "echo", 4) == 0)
            return hm_reply(self, from, "{reply, {ok, ~t}}", payload);
        if (what.size == 6 && memcmp(what.at, "params", 6) == 0 && hm_map_get_atom(socket, "params", &payload))
            return hm_reply(self, from, "{reply, {ok, ~t}}", payload);
    }
    hm_from_free(world->later);
    world->later = hm_from_keep(from);
    return HM_CONTINUE;
}

static const struct hm_server_class rooms_class = {.module = "rooms", .init = keep_world, .call = rooms_call};

static inline void start_rooms(struct world *world) {
    assert_int_equal(hm_server_start(world->node, &rooms_class, &(struct hm_start){.name = "rooms"}, world, NULL), 0);
}

/* ---- what the test does itself ---- */

static inline int hand_init(hm_process *self, void *argument) {
    ((struct world *)argument)->hand = self;
    return HM_OK;
}

static const struct hm_server_class hand_class = {.module = "hand", .init = hand_init};

/* As with kill -9. */
static inline void end_process(struct world *world, hm_pid pid) {
    unsigned char room[HM_ATOM_ROOM];
    assert_int_equal(hm_exit(world->hand, pid, hm_atom_in(room, "kill")), 0);
    while (hm_is_alive(world->node, pid))
        turn(world->base);
}

/* ---- the world ---- */

static inline void write_nothing(void *arg, enum log_level level, const char *id, const char *text) {
    (void)arg, (void)level, (void)id, (void)text;
}

static inline int world_setup(void **state) {
    static struct world world;
    struct hm_options options = HM_OPTIONS_INIT;
    static struct service_config services; /* as long as the node */
    struct http_address address;
    char why[256];
    world = (struct world){.base = event_base_new(), .log = {.level = LOG_DEBUG, .write = write_nothing}};
    options.name = "n@host";
    options.cookie = "c";
    assert_int_equal(hm_node_new(world.base, &options, &world.node, NULL, 0), 0);
    world.node->spawn_role = ROLE_SERVICE;
    services = service_config_default();
    assert_int_equal(services_start(world.node, &services, why, sizeof why), 0);
    world.node->spawn_role = ROLE_APPLICATION;
    assert_int_equal(hm_server_start(world.node, &hand_class, NULL, &world, NULL), 0);
    start_rooms(&world);
    assert_int_equal(channel_route_parse("room:*=rooms", &world.routes[0], why, sizeof why), 0);
    assert_int_equal(channel_route_parse("news:*", &world.routes[1], why, sizeof why), 0);
    assert_int_equal(http_address_parse("127.0.0.1:0", &address, why, sizeof why), 0);
    const struct channels_options channels = {
        .routes = world.routes,
        .route_count = 2,
        .sockets = {.address = &address, .max_connections = 10, .max_message = 2000, .max_output = MAX_OUTPUT, .timeout_ms = 60000, .log = &world.log},
    };
    if (channels_open(world.node, &channels, &world.channels, why, sizeof why) != 0)
        fail_msg("%s", why);
    *state = &world;
    return 0;
}

static inline int world_teardown(void **state) {
    struct world *world = *state;
    channels_close(world->channels);
    hm_node_free(world->node);
    channels_free(world->channels);
    hm_from_free(world->later);
    for (int i = 0; i < 2; i++)
        channel_route_fini(&world->routes[i]);
    event_base_free(world->base);
    return 0;
}

/* ---- browsers ---- */

static inline int browse_with(struct world *world, const char *request) {
    int fd = dial(listening_address());
    say(fd, request, strlen(request));
    assert_int_equal(hear(world->base, fd, strlen(ANSWER)), strlen(ANSWER));
    assert_string_equal(heard, ANSWER);
    return fd;
}

static inline int browse(struct world *world) {
    return browse_with(world, REQUEST);
}

static inline void tell(int fd, const char *message) {
    say_frame(fd, 0x81, message, strlen(message));
}

/* Its next message is in `heard' then; false: the connection has ended. */
static inline bool next_message(struct world *world, int fd) {
    if (hear(world->base, fd, 2) < 2 || (uint8_t)heard[0] != 0x81)
        return false;
    size_t size = (uint8_t)heard[1];
    if (size == 126) {
        hear(world->base, fd, 2);
        size = (size_t)(uint8_t)heard[0] << 8 | (uint8_t)heard[1];
    }
    return hear(world->base, fd, size) == size;
}

static inline void hears(struct world *world, int fd, const char *expected) {
    if (!next_message(world, fd))
        fail_msg("the end, and not %s", expected);
    assert_string_equal(heard, expected);
}

#endif
