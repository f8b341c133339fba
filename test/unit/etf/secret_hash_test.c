#include "etf_cmocka.h"

#include "support/between.h"
#include "support/colliding.h"

/* A bucket gets one key on average. Random hashes exceed the limit less than once in 10^16 runs. */
enum { BUCKETS = COLLIDING_TERMS, BUCKET_LIMIT = 24 };

static void add_to_bucket(unsigned *buckets, uint64_t hash) {
    unsigned size = ++buckets[hash % BUCKETS];
    assert_between(size, 1, BUCKET_LIMIT);
}

static void chosen_binaries_spread_in_every_container(void **state) {
    const char *formats[] = {"~t", "{room, ~t}", "[1, ~t]", "[1 | ~t]", "#{~t => 1}", "#{id => [{~t}]}"};
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        unsigned by_term[BUCKETS] = {0}, by_bytes[BUCKETS] = {0};
        hm_build *first = colliding_term(formats[i], 0);
        assert_int_equal(hm_build_error(first), 0);
        for (unsigned number = 0; number < COLLIDING_TERMS; number++) {
            hm_build *build = colliding_term(formats[i], number);
            hm_term term = hm_build_term(build);
            assert_true(hm_term_hash(term) == hm_term_hash(hm_build_term(first)));
            add_to_bucket(by_term, hm_secret_hash_term(term));
            add_to_bucket(by_bytes, hm_secret_hash_bytes(term.bytes, term.size));
            hm_build_free(build);
        }
        hm_build_free(first);
    }
}

static void numbers_spread_whichever_bits_differ(void **state) {
    for (unsigned shift = 0; shift <= 64 - COLLIDING_BITS; shift++) {
        unsigned buckets[BUCKETS] = {0};
        for (uint64_t i = 0; i < COLLIDING_TERMS; i++) {
            uint64_t number = i << shift;
            add_to_bucket(buckets, hm_secret_hash_bytes(&number, sizeof number));
        }
    }
}

static void repeated_and_rearranged_parts_do_not_cancel(void **state) {
    const char *pairs[][2] = {
        {"#{a => a}", "#{b => b}"}, {"#{a => b}", "#{b => a}"}, {"#{a => 1, b => 2}", "#{a => 2, b => 1}"},
        {"{a, a}", "{b, b}"},       {"{{a}, b}", "{{a, b}}"},   {"[[a], b]", "[[a, b]]"},
        {"[a, b]", "[a | b]"},      {"[a, b]", "[b, a]"},       {"[[a, []], b]", "[[a], [], b]"},
    };
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        hm_term one = erl(pairs[i][0]), other = erl(pairs[i][1]);
        assert_true(hm_secret_hash_term(one) != hm_secret_hash_term(other));
        drop(one);
        drop(other);
    }
}

static void empty_keys_are_not_read(void **state) {
    assert_true(hm_secret_hash_bytes(NULL, 0) == hm_secret_hash_bytes("a", 0));
    assert_true(hm_secret_hash_term((hm_term){0}) == 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(chosen_binaries_spread_in_every_container),
        cmocka_unit_test(numbers_spread_whichever_bits_differ),
        cmocka_unit_test(repeated_and_rearranged_parts_do_not_cancel),
        cmocka_unit_test(empty_keys_are_not_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
