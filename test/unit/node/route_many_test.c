/* A message to many processes of one peer. Each frame is derived from another, yet has its own receiver and the whole payload. */
#include "neighbour_fixture.h"

#include "dist/handshake/flags.h"

enum { MANY = 500, EACH_HERE = 97 };

static struct neighbours them;
static hm_pid many[MANY];
static hm_term message;
static size_t next;

static void on_control(struct side *side, struct channel *channel, const struct control *control, hm_term payload) {
    (void)side;
    (void)channel;
    next += next % EACH_HERE == 1;
    assert_int_equal(control->to.id, many[next].id);
    assert_int_equal(control->to.serial, many[next].serial);
    assert_int_equal(control->to.creation, many[next].creation);
    assert_int_equal(payload.size, message.size);
    assert_memory_equal(payload.bytes, message.bytes, message.size);
    next++;
}

static void send_to_all(hm_process *sender, size_t size) {
    hm_build *build = hm_build_new();
    memset(hm_put_binary_room(build, size), 'x', size);
    message = hm_build_term(build);
    next = 0;
    assert_int_equal(hm_send_many(sender, many, MANY, message), HM_OK);
    while (next < MANY)
        event_base_loop(fixture_base, EVLOOP_ONCE);
    hm_build_free(build);
}

static void each_gets_it_with_any_framing(void **state) {
    static const uint64_t without[] = {0, FLAG_FRAGMENTS, FLAG_SEND_SENDER};
    static const size_t sizes[] = {1, 300, 1018, 1019, 5000};
    enum { SIZES = sizeof sizes / sizeof *sizes, HERE = MANY / EACH_HERE + 1 };
    (void)state;
    for (size_t i = 0; i < sizeof without / sizeof *without; i++) {
        struct seen seen;
        neighbours_init(&them);
        them.other.dist.flags &= ~without[i];
        neighbours_connect(&them);
        them.other.on_control = on_control;
        hm_process *sender = fixture_process(them.node, &seen);
        for (uint32_t at = 0; at < MANY; at++)
            many[at] = at % EACH_HERE == 1 ? sender->pid : (hm_pid){them.peer, at + 1, at * 1000, them.other.dist.creation + at % 2};
        for (size_t size = 0; size < SIZES; size++)
            send_to_all(sender, sizes[size]);
        assert_int_equal(seen.count, SIZES * HERE);
        assert_int_equal(them.node->counters.messages_out, SIZES * (MANY - HERE));
        neighbours_fini(&them);
        seen_clear(&seen);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_gets_it_with_any_framing)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
