/* Stored broadcasts produce the same bytes as one message for each receiver, whichever allocation fails. */
#include "unit/dist/dist_cmocka.h"

#include <string.h>

#include "dist/connection/output.h"
#include "dist/wire/frame.h"
#include "etf/ids.h"
#include "support/alloc.h"
#include "support/between.h"

enum { LARGE = FRAME_PIECE + 100, RECEIVERS = 6, STEP = 2, WRITE_BYTES = 7001, CAPACITY = 4 << 20 };

struct sink {
    struct transport transport;
    size_t size;
    uint8_t bytes[CAPACITY];
};

static const hm_pid SENDER = {.id = 1};
static struct sink expected, actual;
static struct block *payload;

static ssize_t sink_write(struct transport *transport, const struct iovec *parts, int count) {
    struct sink *sink = (struct sink *)transport;
    size_t room = WRITE_BYTES;
    assert_true(sink->size + room <= CAPACITY);
    for (int i = 0; i < count; i++) {
        size_t size = parts[i].iov_len < room ? parts[i].iov_len : room;
        memcpy(sink->bytes + sink->size, parts[i].iov_base, size);
        sink->size += size;
        room -= size;
    }
    return (ssize_t)(WRITE_BYTES - room);
}

static void send_copy(struct output *output, hm_pid to, size_t size) {
    uint8_t control[PID_NUMBERS];
    pid_put_numbers(&to, control + sizeof control);
    struct outgoing message = {SENDER, bytes_of(control, sizeof control), {payload->at + 1, size}, payload, 0};
    if (output_message(output, &message))
        assert_int_equal(output_message(output, &message), HM_OK);
}

static bool store(struct output *output, uint64_t number, const hm_pid to[], size_t count, size_t size) {
    static const uint8_t control[PID_NUMBERS];
    struct outgoing message = {SENDER, bytes_of(control, sizeof control), {payload->at + 1, size}, payload, 0};
    return output_broadcast(output, &message, number, to, count);
}

static void open_and_hold_back(struct output *output) {
    output_init(output, 0);
    output->header_mode = true;
    while (!output_hold_back(output, SENDER, FRAME_PIECE))
        send_copy(output, SENDER, FRAME_PIECE);
}

/* The lists repeat, differ in the middle, and differ from the start. */
static void send_burst(struct output *output, bool stores) {
    static const struct {
        size_t size;
        uint32_t odd_one;
    } burst[] = {{1, RECEIVERS}, {OUTPUT_REFER - 1, RECEIVERS}, {OUTPUT_REFER, 3}, {20000, 0}, {FRAME_PIECE, 0}, {LARGE, 5}, {LARGE, 5}, {10, 1}};
    for (size_t number = 0; number < sizeof burst / sizeof *burst; number++) {
        hm_pid to[RECEIVERS];
        for (uint32_t i = 0; i < RECEIVERS; i++)
            to[i] = (hm_pid){.id = i, .serial = i == burst[number].odd_one};
        for (size_t first = 0; first < RECEIVERS; first += STEP)
            if (!stores || !store(output, number, to + first, STEP, burst[number].size))
                for (size_t i = first; i < first + STEP; i++)
                    send_copy(output, to[i], burst[number].size);
    }
}

/* A sequence of fragments may have any number. */
static void clear_sequence_numbers(struct sink *sink) {
    for (uint8_t *at = sink->bytes; at < sink->bytes + sink->size; at += 4 + get_be32(at)) {
        struct frame frame;
        assert_int_equal(frame_read(bytes_of(at + 4, get_be32(at)), true, &frame), HM_OK);
        if (frame.kind != FRAME_WHOLE)
            memset(at + 6, 0, sizeof frame.sequence);
    }
}

static void write_and_close(struct output *output, struct sink *sink) {
    static const struct transport_ops ops = {.name = "sink", .write = sink_write};
    size_t written;
    sink->transport.ops = &ops;
    sink->size = 0;
    while (output_write(output, &sink->transport, SIZE_MAX, &written) != OUTPUT_EMPTY)
        continue;
    assert_int_equal(output_pending(output), 0);
    assert_int_equal(output->held, 0);
    assert_int_equal(payload->references, 1);
    output_fini(output);
    clear_sequence_numbers(sink);
}

static void compare_with_copies(bool lets_go) {
    struct output output;
    open_and_hold_back(&output);
    send_burst(&output, false);
    size_t pending = output_pending(&output);
    write_and_close(&output, &expected);
    bool has_failed = true;
    for (long n = 0; has_failed; n++) {
        open_and_hold_back(&output);
        alloc_fail_at(n);
        send_burst(&output, true);
        if (lets_go)
            output_let_go(&output, SENDER);
        assert_int_equal(output_pending(&output), pending);
        write_and_close(&output, &actual);
        has_failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(actual.size, expected.size);
        assert_int_equal(memcmp(actual.bytes, expected.bytes, expected.size), 0);
    }
}

static void from_the_bulk_lane(void **state) {
    (void)state;
    compare_with_copies(false);
}

static void from_the_wire_lane(void **state) {
    (void)state;
    compare_with_copies(true);
}

static void the_same_receivers_are_stored_once(void **state) {
    static const size_t sizes[] = {10, OUTPUT_REFER, LARGE};
    static hm_pid to[10000];
    struct output output;
    (void)state;
    open_and_hold_back(&output);
    for (uint64_t number = 0; number < 30; number++)
        assert_true(store(&output, number, to, sizeof to / sizeof *to, sizes[number % 3]));
    output_let_go(&output, SENDER);
    assert_between(output.held, LARGE, 300000);
    output_fini(&output);
    assert_int_equal(payload->references, 1);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(from_the_bulk_lane),
        cmocka_unit_test(from_the_wire_lane),
        cmocka_unit_test(the_same_receivers_are_stored_once),
    };
    payload = block_new(LARGE + 1);
    for (size_t i = 0; i < payload->size; i++)
        payload->at[i] = (uint8_t)(i % 251);
    int failures = cmocka_run_group_tests(tests, NULL, NULL);
    block_release(payload);
    return failures;
}
