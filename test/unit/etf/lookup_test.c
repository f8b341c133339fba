/* A search by name gives the same value with and without an index. hm_map_get is the reference, because it uses none. */
#include "etf_cmocka.h"

#include <stdio.h>

#include "etf/lookup.h"

enum { ENCODINGS = 6, ATOM_ENCODINGS = 4, NAME_ROOM = 40 };

static struct lookup_scope scope;

/* Names of one width have the same first and last letters, so they share a chain. */
static const char *name_of(unsigned number, int width) {
    static char name[NAME_ROOM];
    snprintf(name, sizeof name, "k%0*uz", width, number);
    return name;
}

static void put_key(struct writer *out, const char *name, unsigned encoding) {
    static const uint8_t tags[ENCODINGS] = {ETF_SMALL_ATOM_UTF8, ETF_SMALL_ATOM, ETF_ATOM_UTF8, ETF_ATOM, ETF_BINARY, ETF_BITSTRING};
    writer_u8(out, tags[encoding]);
    writer_put(out, "\0\0\0", encoding < 2 ? 0 : encoding < ATOM_ENCODINGS ? 1 : 3);
    writer_u8(out, (uint8_t)strlen(name));
    if (tags[encoding] == ETF_BITSTRING)
        writer_u8(out, 8);
    writer_put(out, name, strlen(name));
}

/* Each third value is a tuple. The encoding ENCODINGS mixes all others. */
static struct writer map_of(unsigned keys, int width, unsigned encoding) {
    struct writer out;
    writer_init(&out, SIZE_MAX);
    writer_u8(&out, ETF_MAP);
    writer_u32(&out, keys);
    for (unsigned i = 0; i < keys; i++) {
        put_key(&out, name_of(i, width), encoding < ENCODINGS ? encoding : i % ENCODINGS);
        if (i % 3 == 1)
            writer_u16(&out, ETF_SMALL_TUPLE << 8 | 1);
        writer_u16(&out, (uint16_t)(ETF_SMALL_INTEGER << 8 | i));
    }
    return out;
}

static void assert_right_value(hm_term map, const char *name, bool is_atom) {
    hm_term expected = {0}, found = {0}, matched = {0};
    char pattern[8 * NAME_ROOM], key[2 * NAME_ROOM];
    snprintf(key, sizeof key, is_atom ? "'%s'" : "<<\"%s\">>", name);
    assert_true(snprintf(pattern, sizeof pattern, "#{%s := _, %s := _, %s := _, %s := ~t}", key, key, key, key) < (int)sizeof pattern);
    hm_term key_term = erl(key);
    bool exists = hm_map_get(map, key_term, &expected);
    assert_int_equal((is_atom ? hm_map_get_atom : hm_map_get_text)(map, name, &found), exists);
    assert_int_equal(hm_match(map, pattern, &matched), exists);
    assert_memory_equal(&found, &expected, sizeof found);
    assert_memory_equal(&matched, &expected, sizeof matched);
    drop(key_term);
}

static void for_each_map(void (*test)(struct writer *map, unsigned keys, int width, unsigned encoding)) {
    static const unsigned sizes[] = {1, 2, 9, INDEX_KEYS - 1, INDEX_KEYS, INDEX_KEYS + 1};
    for (size_t size = 0; size < sizeof sizes / sizeof *sizes; size++)
        for (int width = 1; width < 25; width += 6)
            for (unsigned encoding = 0; encoding <= ENCODINGS; encoding++) {
                struct writer map = map_of(sizes[size], width, encoding);
                test(&map, sizes[size], width, encoding);
                writer_fini(&map);
            }
}

static void read_all_keys(struct writer *bytes, unsigned keys, int width, unsigned encoding) {
    hm_term map = bytes_term(bytes->at, bytes->size);
    lookup_scope_open(&scope, map);
    for (unsigned i = 0; i < 2 * (keys + 1); i++)
        assert_right_value(map, name_of(i * 7 % (keys + 1), width), (encoding < ATOM_ENCODINGS) == (i <= keys));
    assert_int_equal(scope.top && scope.top->indexed == keys, keys <= INDEX_KEYS);
    lookup_scope_close();
    drop(map);
}

static void keys_are_found_in_every_encoding(void **state) {
    (void)state;
    for_each_map(read_all_keys);
}

static void repeat_first_key(struct writer *map, unsigned keys, int width, unsigned encoding) {
    size_t size = map->size;
    set_be32(map->at + 1, keys + 1);
    for (unsigned again = 0; again < ENCODINGS; again++) {
        hm_term term;
        bool is_atom = again < ATOM_ENCODINGS, is_duplicate = is_atom == (encoding % ENCODINGS < ATOM_ENCODINGS);
        map->size = size;
        put_key(map, name_of(0, width), again);
        writer_u8(map, ETF_NIL);
        assert_int_equal(hm_term_check(map->at, map->size, true, NULL, &term), is_duplicate ? HM_EBADTERM : HM_OK);
        term = (hm_term){map->at, map->size};
        lookup_scope_open(&scope, term);
        for (unsigned i = 0; i < 3; i++)
            assert_right_value(term, i < 2 ? "missing" : name_of(0, width), is_atom);
        lookup_scope_close();
    }
}

/* The check refuses such a map, but a program can build one. */
static void the_first_of_two_equal_keys_counts(void **state) {
    (void)state;
    for_each_map(repeat_first_key);
}

static void read_recursively(hm_term term) {
    struct hm_list list;
    hm_term inner;
    if (hm_list_begin(term, &list))
        while (hm_list_next(&list, &inner)) {
            assert_ptr_equal(inner.bytes + inner.size, view_skip(inner.bytes));
            read_recursively(inner);
        }
    for (const char *letter = "cabda"; *letter && hm_map_size(term) >= 0; letter++) {
        const char name[] = {*letter, 0};
        assert_right_value(term, name, true);
        if (hm_map_get_atom(term, name, &inner))
            read_recursively(inner);
    }
}

static void nested_maps_and_lists_of_maps_keep_their_own_values(void **state) {
    hm_term term = erl("[#{a => 1, b => #{a => #{b => #{a => #{a => 2, c => 3}, c => 4}, c => 5}, c => 6}, c => 7},"
                       " #{c => [#{a => 8}, #{b => 9, a => [10]}], a => 11}, #{}, #{b => 12, 13 => a, '' => 14}, 15, #{a => 16}]");
    (void)state;
    lookup_scope_open(&scope, term);
    read_recursively(term);
    lookup_scope_close();
    drop(term);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_found_in_every_encoding),
        cmocka_unit_test(the_first_of_two_equal_keys_counts),
        cmocka_unit_test(nested_maps_and_lists_of_maps_keep_their_own_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
