/* A peer announces its topics only once. The service must learn them even if it has no memory or no room when they arrive. */
#include "support/service_config.h"
#include "unit/services/star_fixture.h"

#include "support/alloc.h"

enum { MAILBOX = 16 };

/* Plays the service of another node, which has one subscriber. */
struct peer {
    hm_process *process;
    bool must_announce;
    bool has_whole_list;
    bool has_publication;
    int64_t reached; /* the reply to its last publication, or -1 */
};

static int peer_init(hm_process *self, void *argument) {
    struct peer *peer = argument;
    peer->process = self;
    hm_set_data(self, peer);
    return 0;
}

static enum hm_verdict peer_info(hm_process *self, hm_term message) {
    struct peer *peer = hm_data(self);
    peer->must_announce |= hm_match(message, "{'$pubsub', _, ask, _}") || hm_match(message, "{'DOWN', _, _, _, _}");
    peer->has_publication |= hm_match(message, "{'$pubsub', _, publish, _, _, _}");
    (void)hm_match(message, "{reached, ~i}", &peer->reached);
    peer->has_whole_list |= hm_match(message, "{'$pubsub', _, all, [complete]}");
    return HM_CONTINUE;
}

static const struct hm_server_class peer_class = {.module = "peer", .init = peer_init, .info = peer_info};

static void peer_announce(struct peer *peer) {
    const hm_node_name *hub = star_hub_of(hm_node_of(peer->process));
    peer->must_announce = false;
    assert_int_equal(hm_sendf(peer->process, hm_to_name("pubsub", hub), "{'$pubsub', ~p, all, [{news, 1}]}", hm_self(peer->process)), 0);
}

/* The empty list of changes introduces the peer, as its membership in the group would. */
static void peer_await_publication(struct peer *peer) {
    const hm_node_name *hub = star_hub_of(hm_node_of(peer->process));
    for (int64_t until = star_now_ms() + 20000; !peer->has_publication && star_now_ms() < until;) {
        if (peer->must_announce)
            peer_announce(peer);
        hm_sendf(peer->process, hm_to_name("pubsub", hub), "{'$pubsub', ~p, topics, []}", hm_self(peer->process));
        hm_castf(peer->process, hm_to_name("pubsub", hub), "{publish, news, hello}");
        star_run_for(2);
    }
    assert_true(peer->has_publication);
}

struct pair {
    hm_node *hub, *leaf;
    struct service_config config;
    struct peer first, second;
};

/* Connects two nodes. The hub's service then knows the first peer, but not the second. */
static void pair_init(struct pair *pair) {
    struct hm_options options = HM_OPTIONS_INIT;
    hm_ref monitor;
    *pair = (struct pair){.first.must_announce = true};
    options.max_mailbox = MAILBOX;
    pair->hub = star_node("hub@127.0.0.1", NULL, options);
    pair->leaf = star_node("leaf@127.0.0.1", pair->hub, options);
    pair->config = service_config_default();
    assert_int_equal(pubsub_start(pair->hub, &pair->config), 0);
    assert_int_equal(hm_server_start(pair->leaf, &peer_class, NULL, &pair->first, NULL), 0);
    assert_int_equal(hm_server_start(pair->leaf, &peer_class, NULL, &pair->second, NULL), 0);
    assert_int_equal(hm_monitor(pair->second.process, hm_to_name("pubsub", star_hub_of(pair->leaf)), &monitor), 0);
    peer_await_publication(&pair->first);
}

static void pair_fini(struct pair *pair) {
    hm_node_free(pair->leaf);
    hm_node_free(pair->hub);
    event_base_free(star_base);
}

static void topics_survive_each_failed_allocation(void **state) {
    long allocation = 0;
    for (bool has_failed = true; has_failed; allocation++) {
        struct pair pair;
        pair_init(&pair);
        peer_announce(&pair.second);
        alloc_fail_at(allocation);
        for (int turn = 0; turn < 100; turn++)
            event_base_loop(star_base, EVLOOP_NONBLOCK);
        has_failed = alloc_failed();
        alloc_fail_never();
        peer_await_publication(&pair.second);
        pair_fini(&pair);
    }
    assert_true(allocation > 1);
}

static void topics_survive_a_full_mailbox(void **state) {
    struct pair pair;
    pair_init(&pair);
    const hm_node_name *hub = star_hub_of(pair.leaf);
    for (int sent = 0; sent < MAILBOX; sent++)
        hm_sendf(pair.second.process, hm_to_name("pubsub", hub), "{'$pubsub', ~p, topics, []}", hm_self(pair.second.process));
    peer_announce(&pair.second);
    peer_await_publication(&pair.second);
    pair_fini(&pair);
}

static void peer_send(struct peer *peer, const char *pattern) {
    const hm_node_name *hub = star_hub_of(hm_node_of(peer->process));
    assert_int_equal(hm_sendf(peer->process, hm_to_name("pubsub", hub), pattern, hm_self(peer->process)), 0);
}

/* Returns the number of subscribers that the publication has reached. */
static int64_t peer_publish(struct peer *peer, const char *topic) {
    const hm_node_name *hub = star_hub_of(hm_node_of(peer->process));
    peer->reached = -1;
    hm_sendf(peer->process, hm_to_name("pubsub", hub), "{'$gen_call', {~p, reached}, {publish, ~a, hello}}", hm_self(peer->process), topic);
    for (int64_t until = star_now_ms() + 20000; peer->reached < 0 && star_now_ms() < until;)
        star_run_for(2);
    return peer->reached;
}

static void a_repeated_list_interrupts_no_topic(void **state) {
    struct pair pair;
    pair_init(&pair);
    peer_send(&pair.second, "{'$pubsub', ~p, all, [{early, 1}, {late, 2}, {ended, 3}, complete]}");
    peer_send(&pair.second, "{'$pubsub', ~p, all, [{early, 1}]}");
    assert_int_equal(peer_publish(&pair.second, "late"), 2);
    peer_send(&pair.second, "{'$pubsub', ~p, topics, [{late, 2}, complete]}");
    for (int64_t until = star_now_ms() + 20000; peer_publish(&pair.second, "ended") != 0;)
        assert_true(star_now_ms() < until);
    assert_int_equal(peer_publish(&pair.second, "early"), 1);
    assert_int_equal(peer_publish(&pair.second, "late"), 2);
    assert_int_equal(peer_publish(&pair.second, "news"), 1); /* the first peer's topic */
    assert_true(pair.second.has_whole_list);
    pair_fini(&pair);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(topics_survive_each_failed_allocation), cmocka_unit_test(topics_survive_a_full_mailbox),
                                       cmocka_unit_test(a_repeated_list_interrupts_no_topic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
