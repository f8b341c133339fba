/* Lent binaries are not copied. Readers still see whole terms, and the memory is released once. */
#include "etf_cmocka.h"

#include <stdlib.h>

#include "base/parts.h"
#include "etf/build.h"

enum { LARGE = 100 * 1000, SMALL = 1000 };

static uint8_t memory[LARGE];
static unsigned released;

static void release(void *arg) {
    assert_ptr_equal(arg, memory);
    released++;
}

static int begin(void **state) {
    for (size_t i = 0; i < sizeof memory; i++)
        memory[i] = (uint8_t)(i * 7 + i / 251);
    released = 0;
    *state = hm_build_new();
    return 0;
}

static int end(void **state) {
    hm_build_free(*state);
    return 0;
}

static void lend(hm_build *build, size_t from, size_t size) {
    hm_put_binary_lent(build, memory + from, size, release, memory);
}

/* Builds {Tag, #{a => Binary, b => [Binary, 7]}}. `put` adds each binary. */
static void put_answer(hm_build *build, void (*put)(hm_build *build, size_t from, size_t size)) {
    hm_put_tuple(build, 2);
    hm_put_atom(build, "ok");
    hm_put_map(build, 2);
    hm_put_atom(build, "a");
    put(build, 0, LARGE);
    hm_put_atom(build, "b");
    hm_put_list(build, 2);
    put(build, 5000, LARGE / 2);
    hm_put_int64(build, 7);
    hm_put_nil(build);
}

static void copy(hm_build *build, size_t from, size_t size) {
    hm_put_binary(build, memory + from, size);
}

static void assert_is_answer(struct bytes bytes) {
    hm_build *expected = hm_build_new();
    put_answer(expected, copy);
    hm_term term = hm_build_term(expected);
    assert_int_equal(bytes.size, term.size);
    assert_memory_equal(bytes.at, term.bytes, term.size);
    hm_build_free(expected);
}

static void read_they_are_whole_terms(void **state) {
    put_answer(*state, lend);
    assert_int_equal(hm_build_error(*state), HM_OK);
    assert_int_equal(released, 0);
    hm_term term = hm_build_term(*state);
    assert_is_answer(bytes_of(term.bytes, term.size));
    assert_int_equal(released, 2); /* copied */
    assert_ptr_equal(hm_build_term(*state).bytes, term.bytes);
    hm_build_reset(*state);
    assert_int_equal(released, 2);
}

static void given_away_they_stay_where_they_are(void **state) {
    struct block *block;
    put_answer(*state, lend);
    hm_term term = build_give_away(*state, &block);
    assert_true(block_is_in_parts(block));
    assert_int_equal(term.size, block->size);
    assert_int_equal(released, 0);
    unsigned in_place = 0;
    for (size_t at = 0; at < block->size;) {
        struct bytes piece = block_piece(block, at);
        in_place += piece.at == memory || piece.at == memory + 5000;
        at += piece.size;
    }
    assert_int_equal(in_place, 2);
    struct block *whole = parts_join(block);
    assert_is_answer(block_bytes(whole));
    /* The block can be read from any offset, in pieces of any size. */
    for (size_t at = 0; at < block->size; at += 997)
        assert_int_equal(*block_piece(block, at).at, whole->at[at]);
    block_release(whole);
    block_release(block_hold(block));
    assert_int_equal(released, 0);
    block_release(block);
    assert_int_equal(released, 2);
    assert_true(build_is_empty(*state));
    hm_put_int64(*state, 1);
    assert_int_equal(hm_build_error(*state), HM_OK);
}

static void small_ones_are_copied(void **state) {
    struct block *block;
    lend(*state, 0, SMALL);
    assert_int_equal(released, 1);
    hm_build_reset(*state);
    lend(*state, 0, LARGE / 10); /* too small to go in fragments */
    build_give_away(*state, &block);
    assert_false(block_is_in_parts(block));
    assert_int_equal(released, 2);
    block_release(block);
}

static void what_is_not_sent_is_released(void **state) {
    lend(*state, 0, LARGE);
    lend(*state, 0, LARGE); /* two terms */
    assert_int_equal(hm_build_error(*state), HM_EINVAL);
    assert_int_equal(hm_build_term(*state).size, 0);
    assert_int_equal(released, 0);
    hm_build_reset(*state);
    assert_int_equal(released, 2);
    hm_put_double(*state, 1.0 / 0.0);
    lend(*state, 0, LARGE); /* the builder has failed */
    assert_int_equal(released, 3);
    hm_build *other = hm_build_new();
    lend(other, 0, LARGE);
    hm_build_free(other);
    assert_int_equal(released, 4);
    hm_put_binary_lent(*state, NULL, LARGE, release, memory);
    assert_int_equal(released, 5);
    hm_put_binary_lent(*state, memory, LARGE, NULL, NULL);
}

static void keys_are_compared_by_what_they_hold(void **state) {
    hm_put_map(*state, 2);
    lend(*state, 0, LARGE / 2);
    hm_put_int64(*state, 1);
    lend(*state, 1, LARGE / 2);
    hm_put_int64(*state, 2);
    assert_int_equal(hm_build_error(*state), HM_OK);
    hm_build_reset(*state);
    hm_put_map(*state, 2);
    lend(*state, 0, LARGE / 2);
    hm_put_int64(*state, 1);
    copy(*state, 0, LARGE / 2);
    hm_put_int64(*state, 2);
    assert_int_equal(hm_build_error(*state), HM_EINVAL);
}

static void they_move_with_the_term(void **state) {
    struct block *block;
    unsigned char tag[] = {119, 3, 't', 'a', 'g'};
    size_t tuple = build_tuple_begin(*state);
    lend(*state, 0, LARGE);
    struct build_mark mark = build_mark(*state);
    lend(*state, 0, LARGE);
    build_rollback(*state, mark);
    assert_int_equal(released, 1);
    hm_put_int64(*state, 1);
    build_tuple_end(*state, tuple, 2);
    build_wrap(*state, (hm_term[]){{tag, sizeof tag}}, 1);
    hm_build *expected = hm_build_new();
    hm_put_format(expected, "{tag, {~b, 1}}", (const void *)memory, (size_t)LARGE);
    build_give_away(*state, &block);
    struct block *whole = parts_join(block);
    assert_int_equal(whole->size, hm_build_term(expected).size);
    assert_memory_equal(whole->at, hm_build_term(expected).bytes, whole->size);
    block_release(whole);
    block_release(block);
    hm_build_free(expected);
    assert_int_equal(released, 2);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(read_they_are_whole_terms),
        TEST(given_away_they_stay_where_they_are),
        TEST(small_ones_are_copied),
        TEST(what_is_not_sent_is_released),
        TEST(keys_are_compared_by_what_they_hold),
        TEST(they_move_with_the_term),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
