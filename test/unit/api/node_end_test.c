/*
 * A program may free a node at any moment, and go on with its loop. Two nodes connect, call, spawn, link and monitor; after each number of rounds one of
 * them is freed, and the other hears of it. The sanitizers say what was left behind.
 */
#include "unit/dist/transport/tls_fixture.h"

#include <event2/event.h>

#include <hermod/function.h>
#include <hermod/rpc.h>
#include <hermod/server.h>

enum { ROUNDS_AFTER = 30, ENOUGH = 400 };

struct world {
    struct event_base *base;
    struct event *beat; /* so that a round of the loop ends though nothing happens */
    hm_node *nodes[2];  /* the second one dials */
    hm_process *asker;
    int answers, ups, downs;
};

static hm_node *make_node(struct world *world, const char *name, uint16_t dial_port, const struct certificates *files) {
    struct hm_options options = HM_OPTIONS_INIT;
    char why[256] = "";
    hm_node *node = NULL;
    options.name = name;
    options.cookie = "monster";
    options.no_epmd = true;
    options.listen = "127.0.0.1";
    options.dial_port = dial_port;
    options.port_first = 20000;
    options.port_last = 60000;
    if (files) {
        options.tls = HM_TLS_ALL;
        options.tls_certificate = files->node;
        options.tls_authorities = files->ours;
    }
    if (hm_node_new(world->base, &options, &node, why, sizeof why) != HM_OK)
        fail_msg("%s", why);
    assert_int_equal(hm_node_start(node, NULL, NULL), HM_OK);
    return node;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    return hm_reply_term(self, from, request);
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    struct world *world = hm_data(self);
    world->ups += hm_match(message, "{nodeup, _}");
    world->downs += hm_match(message, "{nodedown, _}");
    return HM_CONTINUE;
}

static int on_init(hm_process *self, void *argument) {
    struct world *world = argument;
    hm_set_data(self, world);
    if (hm_node_of(self) == world->nodes[1])
        world->asker = self;
    return hm_monitor_nodes(self, true, true);
}

static const struct hm_server_class echo_class = {.module = "echo", .init = on_init, .call = on_call, .info = on_info};

static enum hm_verdict on_answer(hm_process *self, void *arg, int error, hm_term reply) {
    struct world *world = arg;
    (void)self;
    (void)error;
    (void)reply;
    world->answers++;
    return HM_CONTINUE;
}

static enum hm_verdict on_rpc(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    return on_answer(self, arg, result->error, result->value);
}

static enum hm_verdict on_spawned(hm_process *self, void *arg, int error, hm_pid pid, hm_term reason) {
    (void)pid;
    return on_answer(self, arg, error, reason);
}

static void on_connected(void *arg, int error, const char *text) {
    (void)error;
    (void)text;
    ((struct world *)arg)->answers++;
}

static void beat(evutil_socket_t fd, short what, void *arg) {
    (void)fd;
    (void)what;
    (void)arg;
}

static void run(const struct world *world, int rounds) {
    while (rounds-- > 0)
        event_base_loop(world->base, EVLOOP_ONCE);
}

enum { ANSWERS = 4 };

static void ask(struct world *world) {
    static const unsigned char NIL[] = {106};
    const hm_term none = {NIL, 1};
    const hm_node_name *other = hm_node_find(world->nodes[1], "one@localhost");
    struct hm_rpc call = HM_RPC(other, "erlang", "node", none, 5000);
    const struct hm_spawn spawn = {.node = other, .module = "erlang", .function = "node", .arguments = none, .link = true, .monitor = true};
    assert_int_equal(hm_connect(world->nodes[1], other, on_connected, world), HM_OK);
    hm_trap_exit(world->asker, true);
    assert_int_equal(hm_call(world->asker, hm_to_name("echo", other), none, 5000, on_answer, world), HM_OK);
    assert_int_equal(hm_rpc_call(world->asker, &call, on_rpc, world), HM_OK);
    assert_int_equal(hm_spawn(world->asker, &spawn, on_spawned, world, NULL), HM_OK);
    assert_int_equal(hm_monitor(world->asker, hm_to_name("nobody", other), NULL), HM_OK);
}

/* true: everything was answered before the end. */
static bool ends_after(int rounds, int first, const struct certificates *files) {
    const struct timeval often = {0, 500};
    const struct hm_start named = {.name = "echo"};
    struct world world = {.base = event_base_new()};
    world.beat = event_new(world.base, -1, EV_PERSIST, beat, NULL);
    event_add(world.beat, &often);
    world.nodes[0] = make_node(&world, "one@localhost", 0, files);
    world.nodes[1] = make_node(&world, "two@localhost", hm_node_port(world.nodes[0]), files);
    for (int i = 0; i < 2; i++)
        assert_int_equal(hm_server_start(world.nodes[i], &echo_class, &named, &world, NULL), HM_OK);
    ask(&world);
    run(&world, rounds);
    bool finished = world.answers == ANSWERS && world.ups == 2;
    hm_node_free(world.nodes[first]);
    run(&world, ROUNDS_AFTER);
    assert_true(world.answers <= ANSWERS);
    assert_true(world.downs <= world.ups);
    if (finished)
        assert_int_equal(world.downs, 1); /* the one that is left has heard of it */
    hm_node_free(world.nodes[!first]);
    run(&world, 3);
    event_free(world.beat);
    event_base_free(world.base);
    return finished;
}

static void at_any_moment(const struct certificates *files) {
    for (int first = 0; first < 2; first++) {
        int rounds = 0;
        while (!ends_after(rounds, first, files))
            assert_true(++rounds < ENOUGH);
        assert_true(rounds > 5);
    }
}

static void a_node_may_be_freed_at_any_moment(void **state) {
    (void)state;
    at_any_moment(NULL);
}

static void a_node_that_speaks_tls_likewise(void **state) {
    at_any_moment(*state);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_may_be_freed_at_any_moment),
        cmocka_unit_test(a_node_that_speaks_tls_likewise),
    };
    return cmocka_run_group_tests(tests, certificates_make, certificates_remove);
}
