/* Lent memory that is sent to another node in replies, function results and messages to many processes. It is always released exactly once. */
#include "star_fixture.h"

#include <hermod/function.h>
#include <hermod/rpc.h>

enum { LARGE = 3 * 1000 * 1000 };

static unsigned char memory[LARGE];
static unsigned released, arrived;
static hm_node *hub, *leaf;
static hm_process *sender, *listener;

static void release(void *arg) {
    assert_ptr_equal(arg, memory);
    released++;
}

/* Builds {Binary, 7} with the lent memory. */
static void put(hm_build *build) {
    hm_put_tuple(build, 2);
    hm_put_binary_lent(build, memory, sizeof memory, release, memory);
    hm_put_int64(build, 7);
}

static hm_build *lent(void) {
    hm_build *build = hm_build_new();
    put(build);
    return build;
}

static void check(hm_term term) {
    hm_term parts[2];
    const void *bytes;
    size_t size;
    assert_true(hm_tuple_elements(term, 2, parts));
    assert_true(hm_get_binary(parts[0], &bytes, &size));
    assert_int_equal(size, sizeof memory);
    assert_memory_equal(bytes, memory, size);
    arrived++;
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    (void)self;
    check(message);
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    (void)request;
    return hm_reply_built(self, from, lent());
}

static enum hm_outcome result(struct hm_function_call *call) {
    put(call->result);
    return HM_VALUE;
}

static enum hm_verdict on_reply(hm_process *self, void *arg, int error, hm_term reply) {
    (void)self;
    (void)arg;
    assert_int_equal(error, HM_OK);
    check(reply);
    return HM_CONTINUE;
}

static enum hm_verdict on_result(hm_process *self, void *arg, const struct hm_rpc_result *outcome) {
    return on_reply(self, arg, outcome->error, outcome->value);
}

static const struct hm_server_class class = {.module = "lend", .init = star_keep_process, .call = on_call, .info = on_info};
static const struct hm_function functions[] = {{.module = "lend", .function = "result", .handler = result}};

static int setup(void **state) {
    struct hm_options options = HM_OPTIONS_INIT;
    struct hm_start start = {.name = "lend"};
    bool connected = false;
    (void)state;
    options.output_high = 1000;
    options.output_low = 1;
    for (size_t i = 0; i < sizeof memory; i++)
        memory[i] = (unsigned char)(i * 7 + i / 65521);
    released = arrived = 0;
    hub = star_node("hub@127.0.0.1", NULL, options);
    leaf = star_node("leaf@127.0.0.1", hub, options);
    assert_int_equal(hm_server_start(hub, &class, &start, &sender, NULL), 0);
    assert_int_equal(hm_server_start(leaf, &class, &start, &listener, NULL), 0);
    assert_int_equal(hm_export(hub, functions, 1), 0);
    assert_int_equal(hm_connect(leaf, star_hub_of(leaf), star_on_done, &connected), 0);
    star_wait(&connected);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    if (leaf)
        hm_node_free(leaf);
    if (hub)
        hm_node_free(hub);
    event_base_free(star_base);
    return 0;
}

static void run_until(const unsigned *count, unsigned wanted) {
    while (*count < wanted)
        event_base_loop(star_base, EVLOOP_ONCE);
}

/* The leaf's listener, as the hub knows it. */
static hm_pid remote(void) {
    hm_build *build = hm_build_new();
    hm_pid pid;
    hm_put_pid(build, hm_self(listener));
    assert_true(hm_get_pid(hub, hm_build_term(build), &pid));
    hm_build_free(build);
    return pid;
}

/* If the memory were copied, it would be released at once, before most of it is written. */
static void it_is_sent_from_where_it_is(void) {
    assert_int_equal(released, 0);
    run_until(&released, 1);
    assert_false(hm_is_busy(hub, remote().node));
}

static void a_message_to_many_is_one(void **state) {
    hm_pid to[] = {remote(), remote(), remote()};
    (void)state;
    assert_int_equal(hm_send_built(sender, to, 3, lent()), HM_OK);
    it_is_sent_from_where_it_is();
    run_until(&arrived, 3);
    assert_int_equal(released, 1);
}

static void one_of_this_node_reads_it_whole(void **state) {
    hm_pid to[] = {remote(), hm_self(sender)};
    (void)state;
    assert_int_equal(hm_send_built(sender, to, 2, lent()), HM_OK);
    assert_int_equal(released, 1); /* copied */
    run_until(&arrived, 2);
    assert_int_equal(released, 1);
}

static void answers_have_it(void **state) {
    unsigned char request[] = {119, 3, 'g', 'e', 't'};
    (void)state;
    assert_int_equal(hm_call(listener, hm_to_name("lend", star_hub_of(leaf)), (hm_term){request, sizeof request}, 20000, on_reply, NULL), HM_OK);
    it_is_sent_from_where_it_is();
    run_until(&arrived, 1);
    assert_int_equal(hm_call(sender, hm_to_name("lend", NULL), (hm_term){request, sizeof request}, 20000, on_reply, NULL), HM_OK);
    run_until(&arrived, 2);
    assert_int_equal(released, 2);
}

/* {[alias | Ref], {Binary, 7}} */
static enum hm_verdict on_aliased(hm_process *self, hm_term message) {
    hm_term parts[2];
    (void)self;
    assert_true(hm_tuple_elements(message, 2, parts));
    check(parts[1]);
    return HM_CONTINUE;
}

/* A remote caller may have the reply sent to an alias on this node. */
static void an_alias_of_this_node_reads_it_whole(void **state) {
    static const struct hm_server_class aliased = {.module = "aliased", .init = star_keep_process, .info = on_aliased};
    struct hm_start start = {.name = NULL};
    hm_process *here;
    hm_ref alias, known;
    (void)state;
    assert_int_equal(hm_server_start(hub, &aliased, &start, &here, NULL), 0);
    assert_int_equal(hm_alias(here, &alias), 0);
    hm_build *build = hm_build_new();
    hm_put_ref(build, &alias);
    assert_true(hm_get_ref(leaf, hm_build_term(build), &known));
    hm_build_free(build);
    assert_int_equal(hm_sendf(listener, hm_to_name("lend", known.node), "{'$gen_call', {~p, [alias | ~r]}, get}", hm_self(listener), &known), 0);
    run_until(&arrived, 1);
    assert_int_equal(released, 1);
}

static void results_of_functions_have_it(void **state) {
    static const unsigned char none[] = {106}; /* [] */
    struct hm_rpc call = HM_RPC(star_hub_of(leaf), "lend", "result", ((hm_term){none, sizeof none}), 20000);
    (void)state;
    assert_int_equal(hm_rpc_call(listener, &call, on_result, NULL), HM_OK);
    it_is_sent_from_where_it_is();
    run_until(&arrived, 1);
}

static void a_connection_that_ends_releases_it(void **state) {
    hm_pid to[] = {remote()};
    (void)state;
    assert_int_equal(hm_send_built(sender, to, 1, lent()), HM_OK);
    assert_int_equal(released, 0);
    assert_true(hm_disconnect(hub, to[0].node));
    run_until(&released, 1);
    assert_int_equal(released, 1);
}

static void a_node_that_ends_releases_it(void **state) {
    hm_pid to[] = {remote()};
    (void)state;
    assert_int_equal(hm_send_built(sender, to, 1, lent()), HM_OK);
    assert_int_equal(released, 0);
    hm_node_free(hub);
    hub = NULL;
    assert_int_equal(released, 1);
}

static void what_cannot_be_sent_is_released(void **state) {
    hm_pid to[] = {remote()};
    (void)state;
    hm_build *build = lent();
    hm_put_int64(build, 1); /* two terms */
    assert_int_equal(hm_send_built(sender, to, 1, build), HM_EINVAL);
    assert_int_equal(released, 1);
    assert_int_equal(hm_send_built(sender, to, 1, hm_build_new()), HM_EINVAL);
    assert_int_equal(hm_send_built(sender, to, 1, NULL), HM_ENOMEM);
    assert_int_equal(hm_send_built(sender, to, 0, lent()), HM_OK);
    assert_int_equal(released, 2);
}

static void nobody_is_sent_anything_of_any_size(void **state) {
    (void)state;
    for (size_t size = 1; size < 100000; size *= 10) {
        hm_build *build = hm_build_new();
        hm_put_binary(build, memory, size);
        assert_int_equal(hm_send_built(sender, NULL, 0, build), HM_OK);
    }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_message_to_many_is_one),
        TEST(one_of_this_node_reads_it_whole),
        TEST(answers_have_it),
        TEST(an_alias_of_this_node_reads_it_whole),
        TEST(results_of_functions_have_it),
        TEST(a_connection_that_ends_releases_it),
        TEST(a_node_that_ends_releases_it),
        TEST(what_cannot_be_sent_is_released),
        TEST(nobody_is_sent_anything_of_any_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
