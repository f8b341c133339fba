/*
 * Duplicate keys in generated terms, in every encoding, with and without memory.
 *
 * One random stream chooses a term, and another one its encoding. The generator compares all pairs of the keys that it writes.
 */
#include "etf_cmocka.h"

#include <stdio.h>

#include "etf/check.h"
#include "etf/secret_hash.h"
#include "support/between.h"
#include "support/alloc.h"

enum { ROUNDS = 20000, PAIRS_MAX = 150 };

static struct writer out;
static uint64_t encoding;
static bool has_duplicate;

static uint32_t pick(uint64_t *stream, uint32_t count) {
    *stream = (*stream ^ *stream >> 31) * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*stream >> 32) % count;
}

static void put_number(uint64_t value, unsigned size) {
    while (size--)
        writer_u8(&out, (uint8_t)(value >> 8 * size));
}

static void put_head(uint8_t tag, uint64_t value, unsigned size) {
    writer_u8(&out, tag);
    put_number(value, size);
}

static void put_atom(uint64_t *term) {
    static const uint8_t tags[] = {ETF_SMALL_ATOM, ETF_ATOM, ETF_SMALL_ATOM_UTF8, ETF_ATOM_UTF8};
    uint32_t form = pick(&encoding, 4), size = pick(term, 20);
    const char *accent = form < 2 ? "\xe9" : "\xc3\xa9", *last = pick(term, 2) ? accent : "";
    put_head(tags[form], size + strlen(last), 1 + form % 2);
    writer_put(&out, "abcdefghijklmnopqrst", size);
    writer_put(&out, last, strlen(last));
}

/* With two forms, there are no big integers. */
static void put_integer(int value, uint32_t forms) {
    uint32_t form = pick(&encoding, forms), zeros = pick(&encoding, 3);
    if (form == 0 && value >= 0 && value < 256) {
        put_head(ETF_SMALL_INTEGER, (uint32_t)value, 1);
    } else if (form < 2) {
        put_head(ETF_INTEGER, (uint32_t)value, 4);
    } else {
        put_head(form == 2 ? ETF_SMALL_BIG : ETF_LARGE_BIG, 2 + zeros, form == 2 ? 1 : 4);
        put_number(value ? value < 0 : pick(&encoding, 2), 1);
        put_number(__builtin_bswap16((uint16_t)abs(value)), 2);
        put_number(0, zeros);
    }
}

static void put_float(uint64_t *term) {
    union { double value; uint64_t bits; } number = {(const double[]){0.0, -0.0, 1.0, 0.1}[pick(term, 4)]};
    char text[32] = {ETF_FLOAT};
    snprintf(text + 1, sizeof text - 1, "%.20e", number.value);
    if (pick(&encoding, 2))
        writer_put(&out, text, sizeof text);
    else
        put_head(ETF_NEW_FLOAT, number.bits, 8);
}

static void put_bits(uint64_t *term) {
    uint32_t size = pick(term, 20), unused = pick(term, 3);
    bool is_bitstring = size && (unused || pick(&encoding, 2));
    put_head(is_bitstring ? ETF_BITSTRING : ETF_BINARY, size, 4);
    put_number(8 - unused, is_bitstring);
    writer_put(&out, "abcdefghijklmnopqrst", size);
    if (size)
        out.at[out.size - 1] ^= (uint8_t)pick(&encoding, 1u << unused);
}

static void put_pid(uint64_t *term) {
    bool is_old = pick(&encoding, 2);
    writer_u8(&out, is_old ? ETF_PID : ETF_NEW_PID);
    put_atom(term);
    put_number(pick(term, 2), 8);
    put_number(pick(term, 2), is_old ? 1 : 4);
}

static void put_port(uint64_t *term) {
    uint32_t form = pick(&encoding, 3);
    writer_u8(&out, (const uint8_t[]){ETF_PORT, ETF_NEW_PORT, ETF_V4_PORT}[form]);
    put_atom(term);
    put_number(pick(term, 2), form == 2 ? 8 : 4);
    put_number(pick(term, 2), form ? 4 : 1);
}

static void put_reference(uint64_t *term) {
    uint32_t words = 1 + pick(term, 2), creation = pick(term, 2), form = pick(&encoding, words == 1 ? 3 : 2);
    put_head((const uint8_t[]){ETF_NEWER_REFERENCE, ETF_NEW_REFERENCE, ETF_REFERENCE}[form], words, form == 2 ? 0 : 2);
    put_atom(term);
    put_number(creation, form == 0 ? 4 : form == 1);
    put_number(pick(term, 2), 4 * words);
    put_number(creation, form == 2);
}

static void put_term(uint64_t *term, unsigned depth);

static void put_terms(uint64_t *term, unsigned depth, uint32_t count) {
    while (count--)
        put_term(term, depth);
}

static void put_list(uint64_t *term, unsigned depth, uint32_t left) {
    bool is_text = pick(term, 2), is_proper = is_text || !left || pick(term, 2);
    while (left && !(is_text && pick(&encoding, 2))) {
        uint32_t piece = 1 + pick(&encoding, left);
        if (!pick(&encoding, 4))
            put_head(ETF_LIST, 0, 4);
        put_head(ETF_LIST, piece, 4);
        for (left -= piece; is_text && piece; piece--)
            put_integer((int)pick(term, 2), 4);
        put_terms(term, depth, piece);
    }
    if (!is_proper) {
        put_term(term, depth);
    } else if (left || pick(&encoding, 2)) {
        for (put_head(ETF_STRING, left, 2); left; left--)
            put_number(pick(term, 2), 1);
    } else {
        if (pick(&encoding, 2))
            put_head(ETF_LIST, 0, 4);
        writer_u8(&out, ETF_NIL);
    }
}

static void put_closure(uint64_t *term, unsigned depth, uint32_t count) {
    size_t size_at = out.size + 1;
    put_head(ETF_NEW_FUN, 0, 5);
    writer_put(&out, "sixteen bytes...", 16);
    put_number(pick(term, 2), 4);
    put_number(count, 4);
    put_atom(term);
    put_integer((int)pick(term, 2), 2);
    put_integer((int)pick(term, 2), 2);
    put_pid(&encoding); /* the creator does not count */
    put_terms(term, depth, count);
    set_be32(out.at + size_at, (uint32_t)(out.size - size_at));
}

static void put_map(uint64_t *term, unsigned depth, uint32_t count, bool repeats_key) {
    size_t starts[PAIRS_MAX], sizes[PAIRS_MAX];
    uint64_t first = pick(term, UINT32_MAX), rotation = pick(&encoding, PAIRS_MAX);
    put_head(ETF_MAP, count, 4);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t number = (i + rotation) % count % (count - repeats_key), pair = (first + number) * 0x9E3779B97F4A7C15u;
        starts[i] = out.size;
        if (number > 4) /* so many random keys would always have a duplicate */
            put_integer((int)number * 7, 4);
        else
            put_term(&pair, depth);
        sizes[i] = out.size - starts[i];
        put_term(&pair, number > 4 ? 0 : depth);
        for (uint32_t j = 0; j < i; j++)
            has_duplicate |= hm_term_equal((hm_term){out.at + starts[i], sizes[i]}, (hm_term){out.at + starts[j], sizes[j]});
    }
}

static void put_term(uint64_t *term, unsigned depth) {
    uint32_t count = pick(term, 4);
    bool is_large = pick(&encoding, 2);
    switch (pick(term, depth ? 16 : 8)) {
    case 0: put_atom(term); break;
    case 1: put_integer((int)count * 200 - 200, 4); break;
    case 2: put_float(term); break;
    case 3: put_bits(term); break;
    case 4: put_pid(term); break;
    case 5: put_port(term); break;
    case 6: put_reference(term); break;
    case 7:
        writer_u8(&out, ETF_EXPORT);
        put_atom(term);
        put_atom(term);
        put_head(ETF_SMALL_INTEGER, count, 1);
        break;
    case 8:
        put_head(is_large ? ETF_LARGE_TUPLE : ETF_SMALL_TUPLE, count, is_large ? 4 : 1);
        put_terms(term, depth - 1, count);
        break;
    case 9:
        put_head(ETF_RECORD, count << 8 | pick(term, 2), 5);
        for (uint32_t i = 0; i < 2 + count; i++)
            put_atom(term);
        put_terms(term, depth - 1, count);
        break;
    case 10: put_closure(term, depth - 1, count); break;
    case 11 ... 13: put_list(term, depth - 1, count); break;
    default: put_map(term, depth - 1, count, count > 1 && !pick(term, 10));
    }
}

static hm_term generate(uint64_t round) {
    uint64_t term = round;
    writer_reset(&out);
    has_duplicate = false;
    put_map(&term, round % 4, 2 + pick(&term, round % 101 ? 4 : PAIRS_MAX - 1), round % 3 == 0);
    return (hm_term){out.at, out.size};
}

static void expect_verdict(bool is_refused) {
    hm_term checked;
    bool has_failed = true;
    for (long n = 0; has_failed; n++) {
        alloc_fail_from(n);
        int error = hm_term_check(out.at, out.size, true, NULL, &checked);
        has_failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(error, is_refused ? HM_EBADTERM : HM_OK);
    }
}

static void agrees_with_comparing_all_pairs(void **state) {
    unsigned refused = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        generate(round);
        assert_true(has_duplicate || round % 3);
        expect_verdict(has_duplicate);
        refused += has_duplicate;
    }
    assert_between(refused, ROUNDS / 3, ROUNDS * 2 / 3);
}

static void the_encoding_does_not_count(void **state) {
    for (unsigned round = 0; round < ROUNDS / 10; round++) {
        hm_term first;
        assert_int_equal(hm_term_copy(generate(round), &first), HM_OK);
        hm_term second = generate(round);
        assert_true(hm_term_hash(first) == hm_term_hash(second));
        assert_true(hm_secret_hash_term(first) == hm_secret_hash_term(second));
        assert_true(has_duplicate || (hm_term_equal(first, second) && hm_term_compare(first, second) == 0));
        drop(first);
    }
}

/* Each map has the next one in a list, which is a key or a value. */
static void put_nested(unsigned depth, bool is_key, bool ends_in_duplicate) {
    writer_reset(&out);
    for (unsigned i = 0; i < depth; i++) {
        put_head(ETF_MAP, 2, 4);
        writer_put(&out, "a\1ja\2", is_key ? 3 : 5);
        put_head(ETF_LIST, 1, 4);
    }
    put_head(ETF_MAP, 2, 4);
    writer_put(&out, ends_in_duplicate ? "a\1ja\1j" : "a\1ja\2j", 6);
    for (unsigned i = 0; i < depth; i++)
        writer_put(&out, "jj", is_key ? 2 : 1);
}

static void deep_terms_need_neither_memory_nor_stack(void **state) {
    for (unsigned kind = 0; kind < 4; kind++) {
        bool is_key = kind & 1, is_refused = kind & 2;
        put_nested(300, is_key, is_refused);
        expect_verdict(is_refused);
        put_nested(200000, is_key, is_refused);
        assert_int_equal(check_is_sendable((hm_term){out.at, out.size}), !is_refused);
    }
}

/* A hash that multiplies and shifts has these collisions with any seed. */
static void texts_with_one_public_hash_have_different_secret_hashes(void **state) {
    enum { BLOCKS = 6, COUNT = 1 << BLOCKS };
    uint64_t public[COUNT], secret[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        writer_reset(&out);
        put_head(ETF_BINARY, 16 * BLOCKS + 1, 4);
        for (unsigned block = 0; block < BLOCKS; block++) {
            uint64_t top = (uint64_t)(i >> block) << 63;
            put_number(top, 8);
            put_number(top | top >> 29, 8);
        }
        put_number(0, 1);
        public[i] = hm_term_hash((hm_term){out.at, out.size});
        secret[i] = secret_hash_head(secret_hash_seed(), out.at);
        for (unsigned j = 0; j < i; j++)
            assert_true(public[i] == public[j] && secret[i] != secret[j]);
    }
}

static void the_public_hash_has_the_values_of_earlier_releases(void **state) {
    uint64_t sum = 0;
    for (unsigned round = 0; round < 1000; round++)
        sum += hm_term_hash(generate(round));
    assert_true(sum == 0x72CBDB68EB72DD82u); /* computed by 0.6 */
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(agrees_with_comparing_all_pairs),
        cmocka_unit_test(the_encoding_does_not_count),
        cmocka_unit_test(deep_terms_need_neither_memory_nor_stack),
        cmocka_unit_test(texts_with_one_public_hash_have_different_secret_hashes),
        cmocka_unit_test(the_public_hash_has_the_values_of_earlier_releases),
    };
    writer_init(&out, SIZE_MAX / 2);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    writer_fini(&out);
    return failed;
}
