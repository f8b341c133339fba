/* Which buffer size a BEAM is asked to use. The test controls the clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "dist/flow/read_size.h"
#include "support/between.h"

enum { KIB = 1024, SMALL = 100, MIDDLE = 16 * KIB, LARGE = 1024 * KIB };

struct stream {
    struct read_size read;
    struct mono now;
    int changes;
};

static void send_one(struct stream *stream, size_t size, int64_t after_us) {
    stream->now.ns += after_us * 1000;
    read_size_count(&stream->read, size);
    if (read_size_is_due(&stream->read))
        stream->changes += read_size_judge(&stream->read, stream->now);
}

/* Returns the buffer size after this many messages, one every 10 µs. */
static int send_fast(struct stream *stream, size_t size, int count) {
    for (int i = 0; i < count; i++)
        send_one(stream, size, 10);
    return read_size_bytes(&stream->read);
}

static struct stream wide_stream(void) {
    struct stream stream = {.now = {1000000000}};
    assert_int_equal(send_fast(&stream, MIDDLE, 1000), READ_SIZE_WIDE);
    assert_int_equal(stream.changes, 1);
    return stream;
}

static void small_and_large_messages_end_it(void **state) {
    (void)state;
    struct stream one = wide_stream(), other = wide_stream();
    assert_int_equal(send_fast(&one, SMALL, 2 * READ_SIZE_WINDOW_MESSAGES), READ_SIZE_NARROW);
    assert_int_equal(send_fast(&other, LARGE, 2), READ_SIZE_NARROW);
}

static void a_small_answer_beside_each_does_not(void **state) {
    (void)state;
    struct stream stream = wide_stream();
    for (int i = 0; i < 100000; i++)
        send_one(&stream, i % 2 ? SMALL : MIDDLE, 20);
    assert_int_equal(stream.changes, 1);
}

static void a_rest_ends_it(void **state) {
    (void)state;
    struct stream stream = wide_stream();
    assert_false(read_size_judge(&stream.read, mono_after_ms(stream.now, READ_SIZE_REST_MS / 2)));
    assert_true(read_size_judge(&stream.read, mono_after_ms(stream.now, READ_SIZE_REST_MS)));
    assert_int_equal(read_size_bytes(&stream.read), READ_SIZE_NARROW);
}

static void a_trickle_asks_for_nothing(void **state) {
    (void)state;
    struct stream stream = {.now = {1000000000}};
    for (int i = 0; i < 10000; i++)
        send_one(&stream, MIDDLE, 10000);
    assert_int_equal(stream.changes, 0);
}

static void changes_are_rare_whatever_is_sent(void **state) {
    (void)state;
    struct stream stream = wide_stream();
    const struct mono end = mono_after_ms(stream.now, 1000);
    while (stream.now.ns < end.ns) {
        send_fast(&stream, LARGE, 2);
        send_fast(&stream, MIDDLE, 200);
    }
    assert_between(stream.changes, 4, 22);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_and_large_messages_end_it),
        cmocka_unit_test(a_small_answer_beside_each_does_not),
        cmocka_unit_test(a_rest_ends_it),
        cmocka_unit_test(a_trickle_asks_for_nothing),
        cmocka_unit_test(changes_are_rare_whatever_is_sent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
