/* Several senders on one connection: who may go on beside the backlog of others, and in which order those that wait are called. */
#include "neighbour_fixture.h"
#include "node/pool.h"
#include "node/post.h"
#include "support/between.h"

enum { KB = 1024, MB = 1024 * KB, HIGH = 2 * MB, LOW = MB, DOWNLOAD = 6 * MB, FRAME = 100 * KB, CROWD = 3000, STREAMS = 3 };

struct stream {
    hm_process *process;
    size_t size;
    unsigned sent;
};

static struct neighbours them;
static unsigned calls;

static int setup(void **state) {
    (void)state;
    neighbours_init(&them);
    them.node->dist.output_high = HIGH;
    them.node->dist.output_low = LOW;
    them.node->options.max_processes = 2 * CROWD;
    neighbours_connect(&them);
    calls = 0;
    return post_open(them.node);
}

static int teardown(void **state) {
    (void)state;
    pool_free(them.node->pool);
    them.node->pool = NULL;
    post_stop(them.node);
    post_close(them.node);
    post_free(them.node);
    neighbours_fini(&them);
    return 0;
}

static enum hm_verdict ignore(hm_process *self, hm_term message) {
    (void)self, (void)message;
    return HM_CONTINUE;
}

static hm_process *new_process(void) {
    static const struct process_class class = {.module = "sender", .receive = ignore};
    hm_process *process;
    assert_int_equal(process_spawn(them.node, &class, &process), HM_OK);
    return process;
}

static void send_bytes(hm_process *sender, size_t size) {
    static char zeros[DOWNLOAD];
    assert_int_equal(hm_sendf(sender, hm_to_name("somebody", them.peer), "~b", zeros, size), HM_OK);
}

static size_t waiting_bytes(void) {
    return output_pending(&peer_channel(peers_find(them.node, them.peer))->output);
}

static hm_process *freeze_during_a_download(void) {
    hm_process *files = new_process();
    event_del(&them.other.channel->read_event);
    send_bytes(files, DOWNLOAD);
    neighbours_settle();
    return files;
}

static void read_some(void) {
    event_add(&them.other.channel->read_event, NULL);
    event_base_loop(fixture_base, EVLOOP_ONCE);
}

/* arg: the number of callbacks that have to come before this one. */
static enum hm_verdict count_call(hm_process *self, void *arg) {
    (void)self;
    assert_int_equal(calls++, (uintptr_t)arg);
    return HM_CONTINUE;
}

/* ---- the share ---- */

static void a_download_holds_back_only_its_sender(void **state) {
    (void)state;
    hm_process *files = freeze_during_a_download(), *feed = new_process();
    assert_true(hm_is_busy_for(files, them.peer));
    assert_false(hm_has_room(files, them.peer));
    for (int i = 0; i < 10; i++) {
        assert_false(hm_is_busy_for(feed, them.peer));
        assert_true(hm_has_room(feed, them.peer));
        send_bytes(feed, 100);
        neighbours_settle();
    }
}

static enum hm_verdict expect_busy(hm_process *self, void *arg) {
    assert_true(hm_is_busy(them.node, them.peer));
    return count_call(self, arg);
}

static void a_sender_is_ready_before_its_node_is(void **state) {
    (void)state;
    hm_process *feed = new_process();
    send_bytes(feed, 2 * LOW);
    freeze_during_a_download();
    assert_int_equal(hm_when_ready(feed, them.peer, count_call, (void *)1), HM_OK);
    assert_int_equal(hm_when_ready_for(feed, them.peer, expect_busy, (void *)0), HM_OK);
    neighbours_settle();
    assert_int_equal(calls, 0);
    while (calls < 2)
        read_some();
    assert_false(hm_is_busy(them.node, them.peer));
}

static void replies_of_a_server_that_once_asked_use_no_share(void **state) {
    (void)state;
    hm_process *server = new_process();
    freeze_during_a_download();
    assert_true(hm_has_room(server, them.peer));
    send_bytes(server, 100);
    neighbours_settle();
    send_bytes(server, DOWNLOAD);
    assert_true(hm_has_room(new_process(), them.peer));
}

static void a_crowd_adds_one_share_for_a_frozen_node(void **state) {
    (void)state;
    freeze_during_a_download();
    for (int i = 0; i < CROWD; i++) {
        hm_process *sender = new_process();
        if (i % 2 ? hm_has_room(sender, them.peer) : !hm_is_busy_for(sender, them.peer))
            send_bytes(sender, FRAME);
        assert_true(waiting_bytes() < DOWNLOAD + HIGH + ROOM_BYTES + 2 * FRAME);
    }
}

static enum hm_verdict send_without_asking(hm_process *self, void *arg) {
    (void)arg;
    send_bytes(self, FRAME);
    calls++;
    return HM_CONTINUE;
}

static void callbacks_that_do_not_ask_stay_within_the_share(void **state) {
    (void)state;
    freeze_during_a_download();
    for (int i = 0; i < 30; i++)
        assert_int_equal(hm_when_room(new_process(), them.peer, send_without_asking, NULL), HM_OK);
    neighbours_settle();
    assert_true(calls <= ROOM_BYTES / FRAME + 1);
    while (calls < 30)
        read_some();
}

static void nobody_passes_near_the_output_limit(void **state) {
    (void)state;
    them.node->dist.output_max = 2 * DOWNLOAD;
    freeze_during_a_download();
    assert_true(hm_is_busy_for(new_process(), them.peer));
    assert_false(hm_has_room(new_process(), them.peer));
}

/* ---- producers that send through others ---- */

enum route { BY_MESSAGE, BY_POST, BY_JOB, BY_NEW_PROCESS, ROUTES };

static void read_chunk(void *arg) {
    (void)arg;
}

static enum hm_verdict drop_chunk(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

/* It sends a small message itself, so only the delegation tells it from a light feed. */
static enum hm_verdict delegate(hm_process *self, void *helper) {
    assert_true(hm_has_room(self, them.peer));
    send_bytes(self, 100);
    if (calls == BY_MESSAGE)
        assert_int_equal(hm_sendf(self, hm_to_pid(hm_self(helper)), "frame"), HM_OK);
    else if (calls == BY_POST)
        assert_int_equal(hm_post(them.node, hm_to_name("somebody", them.peer), ATOM_TERM("frame")), HM_OK);
    else if (calls == BY_JOB)
        assert_int_equal(hm_work(self, read_chunk, drop_chunk, NULL), HM_OK);
    else
        new_process();
    assert_false(hm_has_room(self, them.peer));
    calls++;
    return HM_CONTINUE;
}

static void a_producer_that_delegates_is_held_back(void **state) {
    (void)state;
    hm_process *helper = freeze_during_a_download();
    for (int i = 0; i < ROUTES; i++)
        assert_int_equal(hm_when_ready(new_process(), NULL, delegate, helper), HM_OK);
    while (calls < ROUTES)
        fixture_run();
}

static void a_producer_that_shares_memory_is_held_back(void **state) {
    (void)state;
    hm_process *camera = new_process(), *helper = new_process();
    event_del(&them.other.channel->read_event);
    while (hm_has_room(camera, them.peer)) {
        send_bytes(helper, FRAME);
        neighbours_settle();
        assert_false(hm_is_busy(them.node, them.peer));
    }
    assert_int_equal(hm_when_room(camera, them.peer, count_call, NULL), HM_OK);
    while (!calls)
        read_some();
}

static void a_stream_that_sends_later_makes_no_node_busy(void **state) {
    (void)state;
    hm_process *stream = new_process();
    event_del(&them.other.channel->read_event);
    while (hm_has_room(stream, them.peer)) {
        send_bytes(stream, 100);
        neighbours_settle();
        send_bytes(stream, 30 * KB);
        assert_false(hm_is_busy(them.node, them.peer));
    }
}

/* ---- turns ---- */

static enum hm_verdict stream_with_room(hm_process *self, void *arg) {
    struct stream *stream = arg;
    for (; hm_has_room(self, them.peer); stream->sent++, calls++)
        send_bytes(self, stream->size);
    assert_int_equal(hm_when_room(self, them.peer, stream_with_room, stream), HM_OK);
    return HM_CONTINUE;
}

static enum hm_verdict stream_until_busy(hm_process *self, void *arg) {
    struct stream *stream = arg;
    for (; !hm_is_busy_for(self, them.peer); stream->sent++)
        send_bytes(self, stream->size);
    assert_int_equal(hm_when_ready_for(self, them.peer, stream_until_busy, stream), HM_OK);
    return HM_CONTINUE;
}

/* Without `server`, each stream has its own process. */
static void streams_start(struct stream streams[STREAMS], hm_process *server, hm_peer_ready *send, size_t size) {
    for (int i = 0; i < STREAMS; i++) {
        streams[i] = (struct stream){.process = server ? server : new_process(), .size = size};
        send(streams[i].process, &streams[i]);
    }
}

static void streams_stop(const struct stream streams[STREAMS]) {
    for (int i = 0; i < STREAMS; i++)
        if (!i || streams[i].process != streams[0].process)
            process_exit(streams[i].process, ATOM_TERM("normal"));
    neighbours_settle();
}

static void expect_turns(hm_process *server, size_t size) {
    struct stream streams[STREAMS];
    streams_start(streams, server, stream_with_room, size);
    for (calls = 0; calls * size < 12 * MB;)
        read_some();
    streams_stop(streams);
    for (int i = 0; i < STREAMS; i++)
        assert_true(streams[i].sent > calls / STREAMS / 2);
}

static void streams_take_turns(void **state) {
    (void)state;
    expect_turns(NULL, 20 * KB);
    expect_turns(NULL, 3 * FRAME);
    expect_turns(new_process(), 20 * KB);
}

static void a_stream_leaves_most_of_the_link_to_a_feed(void **state) {
    (void)state;
    struct stream stream = {.process = new_process(), .size = 2 * KB};
    const struct output *output = &peer_channel(peers_find(them.node, them.peer))->output;
    freeze_during_a_download();
    for (stream_with_room(stream.process, &stream); output->bulk_bytes > LOW;)
        read_some();
    process_exit(stream.process, ATOM_TERM("normal"));
    assert_between(stream.sent * stream.size, ROOM_BYTES, ROOM_BYTES + DOWNLOAD / 10);
}

static void the_share_does_not_keep_a_node_busy(void **state) {
    struct stream streams[STREAMS];
    (void)state;
    streams_start(streams, NULL, stream_until_busy, FRAME);
    assert_int_equal(hm_when_ready(new_process(), them.peer, count_call, NULL), HM_OK);
    while (!calls && streams[1].sent < 500)
        read_some();
    assert_int_equal(calls, 1);
    streams_stop(streams);
}

static enum hm_verdict expect_short_flood(hm_process *self, void *arg) {
    const struct stream *flood = arg;
    assert_true(flood->sent * flood->size < 2 * LOW);
    return count_call(self, NULL);
}

static void a_flood_yields_to_a_sender_that_waits_for_its_backlog(void **state) {
    struct stream flood = {.process = new_process(), .size = 2 * KB};
    (void)state;
    assert_int_equal(hm_when_ready_for(freeze_during_a_download(), them.peer, expect_short_flood, &flood), HM_OK);
    assert_int_equal(hm_when_ready_for(flood.process, them.peer, stream_until_busy, &flood), HM_OK);
    while (!calls)
        read_some();
    process_exit(flood.process, ATOM_TERM("normal"));
}

static void a_flood_that_polls_leaves_half_to_a_download(void **state) {
    (void)state;
    hm_process *flood = new_process();
    const struct output *output = &peer_channel(peers_find(them.node, them.peer))->output;
    size_t sent_bytes = 0;
    them.node->dist.output_high = DOWNLOAD - MB;
    for (freeze_during_a_download(); output->bulk_bytes > LOW; read_some())
        for (; !hm_is_busy_for(flood, them.peer); sent_bytes += 2 * KB)
            send_bytes(flood, 2 * KB);
    assert_between(sent_bytes, LOW, DOWNLOAD + 2 * LOW);
}

static void the_waits_of_one_process_keep_their_order(void **state) {
    (void)state;
    hm_process *sender = new_process();
    for (int round = 0; round < 2; round++) {
        uintptr_t end = calls + 3;
        assert_true(hm_has_room(sender, them.peer));
        send_bytes(sender, MB);
        for (uintptr_t i = calls; i < end; i++)
            assert_int_equal(hm_when_room(sender, them.peer, count_call, (void *)i), HM_OK);
        while (calls < end)
            read_some();
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_download_holds_back_only_its_sender),
        TEST(a_sender_is_ready_before_its_node_is),
        TEST(replies_of_a_server_that_once_asked_use_no_share),
        TEST(a_crowd_adds_one_share_for_a_frozen_node),
        TEST(callbacks_that_do_not_ask_stay_within_the_share),
        TEST(nobody_passes_near_the_output_limit),
        TEST(a_producer_that_delegates_is_held_back),
        TEST(a_producer_that_shares_memory_is_held_back),
        TEST(a_stream_that_sends_later_makes_no_node_busy),
        TEST(streams_take_turns),
        TEST(a_stream_leaves_most_of_the_link_to_a_feed),
        TEST(the_share_does_not_keep_a_node_busy),
        TEST(a_flood_yields_to_a_sender_that_waits_for_its_backlog),
        TEST(a_flood_that_polls_leaves_half_to_a_download),
        TEST(the_waits_of_one_process_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
