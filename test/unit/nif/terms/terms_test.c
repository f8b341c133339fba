/* The terms of erl_nif.h: ownership, limits and depth. */
#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "nif/terms/terms.h"

#define DECODE(...) decode_whole((const uint8_t[]){131, __VA_ARGS__}, sizeof((const uint8_t[]){131, __VA_ARGS__}))
#define NODE(name) 119, 3, name, '@', 'h'
#define WORD(n) 0, 0, 0, n
#define HANDLE_NODE 119, 13, 'h', 'a', 'n', 'd', 'l', 'e', '@', 'h', 'e', 'r', 'm', 'o', 'd'
#define HANDLE(exports, number) 90, 0, 3, HANDLE_NODE, WORD(1), WORD(exports), WORD(0), WORD(number)

static ErlNifEnv env[1], other[1];
static struct term_decoder decoder;
static struct counted resource;
static int destroyed, exports;

static void destroy_resource(struct counted *counted) {
    destroyed++;
}

static struct counted *find_resource(void *context, uint64_t number, uint64_t *serial) {
    *serial = 1;
    return number == 7 ? counted_hold(&resource) : NULL;
}

static uint64_t export_resource(void *context, struct counted *counted) {
    exports++;
    return 7;
}

static int reset(void **state) {
    enif_clear_env(env);
    enif_clear_env(other);
    decoder = (struct term_decoder){.find_resource = find_resource};
    counted_init(&resource, destroy_resource);
    destroyed = exports = 0;
    return 0;
}

/* Also checks that no prefix of these bytes is a term. */
static ERL_NIF_TERM decode_whole(const uint8_t *bytes, size_t size) {
    for (size_t part = 0; part < size; part++)
        assert_true(term_decode(env, bytes, part, &decoder) == TERM_NONE);
    return term_decode(env, bytes, size, &decoder);
}

static ERL_NIF_TERM round_trip(ERL_NIF_TERM term) {
    struct term_encoder encoder = {.export_resource = export_resource};
    assert_true(term_encode(&encoder, term));
    unsigned char *bytes = env_allocate(other, encoder.size);
    size_t count, size = 0;
    const struct iovec *parts = term_encoder_parts(&encoder, &count);
    for (size_t i = 0; i < count; size += parts[i++].iov_len)
        memcpy(bytes + size, parts[i].iov_base, parts[i].iov_len);
    term_encoder_fini(&encoder);
    term = term_decode(other, bytes, size, &decoder);
    assert_int_equal(decoder.used_bytes, size);
    return term;
}

static ERL_NIF_TERM integer(long value) {
    return enif_make_long(env, value);
}

static ERL_NIF_TERM filled(ErlNifEnv *in, int byte, size_t size) {
    ERL_NIF_TERM binary;
    memset(enif_make_new_binary(in, size, &binary), byte, size);
    return binary;
}

static void integers_keep_their_limits(void **state) {
    int64_t wide;
    uint64_t positive;
    int narrow;
    assert_true(enif_get_int64(env, round_trip(enif_make_int64(env, INT64_MIN)), &wide) && wide == INT64_MIN);
    assert_true(enif_get_uint64(env, round_trip(enif_make_uint64(env, UINT64_MAX)), &positive) && positive == UINT64_MAX);
    assert_false(enif_get_int64(env, enif_make_uint64(env, (uint64_t)INT64_MAX + 1), &wide));
    assert_false(enif_get_uint64(env, integer(-1), &positive));
    assert_true(enif_get_int(env, integer(INT_MIN), &narrow) && narrow == INT_MIN);
    assert_false(enif_get_int(env, enif_make_int64(env, (int64_t)INT_MAX + 1), &narrow));
    assert_true(DECODE(110, 3, 1, 5, 0, 0) == integer(-5));
    assert_true(enif_is_exception(env, enif_make_double(env, NAN)) && env->exception == enif_make_atom(env, "badarg"));
}

static void terms_have_the_order_of_erlang(void **state) {
    assert_true(terms_set_local_node(DECODE(88, NODE('b'), WORD(1), WORD(0), WORD(1))));
    const ERL_NIF_TERM ascending[] = {
        enif_make_double(env, -1e300), enif_make_int64(env, INT64_MIN), enif_make_double(env, -0.5), integer(0), enif_make_double(env, 0x1p62),
        enif_make_int64(env, ((int64_t)1 << 62) + 1), enif_make_atom(env, "a"), enif_make_atom(env, "ab"),
        DECODE(90, 0, 2, NODE('a'), WORD(1), WORD(2), WORD(1)), DECODE(90, 0, 2, NODE('a'), WORD(1), WORD(1), WORD(2)),
        DECODE(113, NODE('m'), NODE('f'), 97, 0), DECODE(89, NODE('a'), WORD(2), WORD(1)), DECODE(89, NODE('b'), WORD(1), WORD(1)),
        DECODE(88, NODE('b'), WORD(1), WORD(0), WORD(1)), DECODE(88, NODE('a'), WORD(2), WORD(0), WORD(1)), DECODE(88, NODE('a'), WORD(1), WORD(1), WORD(1)),
        DECODE(104, 1, 106), DECODE(104, 2, 97, 0, 97, 0), enif_make_new_map(env), DECODE(116, WORD(1), 97, 2, 106),
        DECODE(116, WORD(1), 70, 0x3f, 0xf0, 0, 0, 0, 0, 0, 0, 106), TERM_NIL, DECODE(108, WORD(1), 97, 1, 97, 2), DECODE(107, 0, 1, 1),
        DECODE(109, WORD(0)), DECODE(77, WORD(1), 1, 0x7f), DECODE(109, WORD(1), 0), DECODE(77, WORD(1), 1, 0x80),
    };
    const int count = sizeof ascending / sizeof *ascending;
    for (int i = 0; i < count; i++)
        for (int j = 0; j < count; j++)
            assert_int_equal(enif_compare(ascending[i], round_trip(ascending[j])), (i > j) - (i < j));
    assert_int_equal(enif_compare(integer(1), enif_make_double(env, 1)), 0);
    assert_false(enif_is_identical(integer(1), enif_make_double(env, 1)));
    terms_set_otp_release(26);
    assert_true(enif_is_identical(enif_make_double(env, 0.0), enif_make_double(env, -0.0)));
    terms_set_otp_release(27);
    assert_false(enif_is_identical(enif_make_double(env, 0.0), enif_make_double(env, -0.0)));
}

static void a_local_pid_outlives_its_env(void **state) {
    assert_true(terms_set_local_node(DECODE(88, NODE('b'), WORD(1), WORD(0), WORD(1))));
    ErlNifPid pid;
    assert_false(enif_get_local_pid(env, DECODE(88, NODE('b'), WORD(5), WORD(6), WORD(2)), &pid));
    assert_true(enif_get_local_pid(env, DECODE(88, NODE('b'), WORD(5), WORD(6), WORD(1)), &pid));
    enif_clear_env(env);
    assert_true(round_trip(pid.pid) == pid.pid && !decoder.saw_local_reference);
    assert_true(enif_is_ref(env, DECODE(90, 0, 1, NODE('b'), WORD(1), WORD(9))) && decoder.saw_local_reference);
}

enum { ATOMS = 5000, THREADS = 4 };

static void *make_atoms(void *atoms) {
    for (int i = 0; i < ATOMS; i++) {
        char name[32];
        snprintf(name, sizeof name, "atom_%d", i);
        ((ERL_NIF_TERM *)atoms)[i] = enif_make_atom(NULL, name);
    }
    return NULL;
}

static void threads_get_the_same_atoms(void **state) {
    static ERL_NIF_TERM atoms[THREADS][ATOMS];
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, make_atoms, atoms[i]), 0);
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
        assert_memory_equal(atoms[0], atoms[i], sizeof atoms[0]);
    }
    assert_true(atom_find("atom_17", 7, ERL_NIF_UTF8) == atoms[0][17] && atom_find("atom_", 5, ERL_NIF_UTF8) == TERM_NONE);
}

static void texts_have_an_encoding(void **state) {
    char text[256] = {0};
    ERL_NIF_TERM atom;
    assert_true(enif_make_new_atom(env, "\xc3\xa4", &atom, ERL_NIF_UTF8) && atom == enif_make_atom(env, "\xe4"));
    assert_false(enif_make_new_atom(env, "\xe4", &atom, ERL_NIF_UTF8));
    assert_false(enif_make_new_atom_len(env, text, sizeof text, &atom, ERL_NIF_LATIN1));
    assert_int_equal(enif_get_atom(env, atom, text, 2, ERL_NIF_LATIN1), 2);
    assert_int_equal(enif_get_atom(env, atom, text, 2, ERL_NIF_UTF8), 0);
    ERL_NIF_TERM string = enif_make_string(env, "a\xe2\x82\xac", ERL_NIF_UTF8);
    assert_int_equal(enif_get_string(env, string, text, 5, ERL_NIF_UTF8), 5);
    assert_int_equal(enif_get_string(env, string, text, 4, ERL_NIF_UTF8), -2);
    assert_string_equal(text, "a");
    assert_int_equal(enif_get_string(env, string, text, 5, ERL_NIF_LATIN1), 0);
}

static void a_binary_changes_its_owner(void **state) {
    ErlNifBinary binary, seen;
    ERL_NIF_TERM original = filled(env, 'x', 3);
    assert_true(enif_inspect_binary(env, original, &binary) && enif_realloc_binary(&binary, 200));
    assert_memory_equal(binary.data, "xxx", 3);
    memset(binary.data, 'y', 200);
    assert_true(enif_is_identical(original, filled(env, 'x', 3)));
    assert_false(enif_realloc_binary(&binary, SIZE_MAX) || enif_alloc_binary(SIZE_MAX, &seen));
    ERL_NIF_TERM whole = enif_make_binary(env, &binary), part = enif_make_copy(other, enif_make_sub_binary(env, whole, 100, 100));
    enif_release_binary(&binary);
    assert_true(enif_make_sub_binary(env, whole, 101, 100) == TERM_NONE);
    enif_clear_env(env);
    assert_true(enif_inspect_binary(env, part, &seen) && seen.data == binary.data + 100 && enif_is_identical(part, filled(env, 'y', 100)));
}

static void fill_with_text_and_nul(unsigned char *bytes, size_t size) {
    memset(bytes, 'x', size);
    bytes[size] = 0;
}

/* Only AddressSanitizer notices a missing byte outside of the arena. */
static void a_nul_may_follow_a_new_binary(void **state) {
    for (size_t size = 0; size <= 130; size++) {
        ERL_NIF_TERM made;
        fill_with_text_and_nul(enif_make_new_binary(env, size, &made), size);
        assert_true(enif_is_binary(env, made));

        ErlNifBinary owned;
        assert_true(enif_alloc_binary(size / 2, &owned));
        fill_with_text_and_nul(owned.data, owned.size);
        assert_true(enif_realloc_binary(&owned, size));
        fill_with_text_and_nul(owned.data, owned.size);
        assert_true(enif_is_identical(made, enif_make_binary(env, &owned)));
    }
}

static void terms_hold_resources(void **state) {
    ERL_NIF_TERM handle = DECODE(HANDLE(0, 7));
    assert_true(term_resource(handle) == &resource && !term_resource(DECODE(HANDLE(0, 8))));
    assert_true(enif_is_identical(DECODE(HANDLE(1, 8)), DECODE(HANDLE(0, 8))));
    assert_true(enif_is_identical(round_trip(handle), handle) && exports == 1);
    enif_clear_env(other);
    ERL_NIF_TERM binary = enif_make_copy(other, term_make_resource_binary(env, &resource, "abc", 3));
    counted_release(&resource);
    enif_clear_env(env);
    assert_true(destroyed == 0 && term_resource(binary) == &resource);
    enif_clear_env(other);
    assert_int_equal(destroyed, 1);
}

static void maps_are_persistent(void **state) {
    enum { KEYS = 2003, STRIDE = 777 };
    ERL_NIF_TERM full = enif_make_new_map(env), key, value;
    for (long i = 0; i < KEYS; i++)
        assert_true(enif_make_map_put(env, full, integer(i), integer(-i), &full));
    assert_false(enif_make_map_update(env, full, integer(KEYS), TERM_NIL, &value));
    ERL_NIF_TERM rest = enif_make_copy(env, round_trip(full));
    for (long i = 0; i < KEYS; i++) {
        size_t size;
        long k = i * STRIDE % KEYS;
        assert_true(enif_get_map_value(env, rest, integer(k), &value) && value == integer(-k));
        assert_true(enif_make_map_remove(env, rest, integer(k), &rest) && !enif_get_map_value(env, rest, integer(k), &value));
        assert_true(enif_get_map_size(env, rest, &size) && size == (size_t)(KEYS - 1 - i));
    }
    ErlNifMapIterator iterator;
    assert_true(enif_map_iterator_create(env, full, &iterator, ERL_NIF_MAP_ITERATOR_LAST));
    for (long i = KEYS - 1; i >= 0; i--, enif_map_iterator_prev(env, &iterator))
        assert_true(enif_map_iterator_get_pair(env, &iterator, &key, &value) && key == integer(i));
    assert_true(enif_map_iterator_is_head(env, &iterator));
    ERL_NIF_TERM twice[] = {integer(1), integer(2), integer(1)};
    assert_false(enif_make_map_from_arrays(env, twice, twice, 3, &value));

    ERL_NIF_TERM from_vm = enif_make_copy(other, DECODE(116, WORD(2), 97, 2, 106, 97, 1, 106));
    assert_true(enif_map_iterator_create(env, from_vm, &iterator, ERL_NIF_MAP_ITERATOR_FIRST));
    assert_true(enif_map_iterator_get_pair(env, &iterator, &key, &value) && key == integer(2));
}

static void a_depth_of_a_million_works(void **state) {
    enum { DEPTH = 1000000 };
    ERL_NIF_TERM term = TERM_NIL, iolist = TERM_NIL, one = integer(1);
    for (int i = 0; i < DEPTH; i++) {
        if (i % 3 == 2)
            assert_true(enif_make_map_from_arrays(env, &term, &one, 1, &term));
        else
            term = i % 3 ? enif_make_tuple(env, 1, term) : enif_make_list(env, 1, term);
        iolist = enif_make_list_cell(env, iolist, TERM_NIL);
    }
    assert_true(enif_is_identical(term, round_trip(enif_make_copy(other, term))) && enif_term_size(term) > DEPTH);
    ErlNifBinary flat;
    assert_true(enif_inspect_iolist_as_binary(env, enif_make_list(env, 2, iolist, one), &flat) && flat.size == 1 && flat.data[0] == 1);
}

static bool no_atom_exists(void *context, const char *utf8, size_t size) {
    return false;
}

static void malformed_terms_are_refused(void **state) {
    assert_true(DECODE(116, WORD(2), 97, 1, 106, 98, WORD(1), 106) == TERM_NONE); /* a key twice */
    assert_true(DECODE(108, 255, 255, 255, 255, 106) == TERM_NONE);
    assert_true(DECODE(70, 0x7f, 0xf0, 0, 0, 0, 0, 0, 0) == TERM_NONE); /* infinity */
    assert_true(DECODE(119, 1, 0xe4) == TERM_NONE);
    assert_true(DECODE(77, WORD(1), 9, 0) == TERM_NONE);
    assert_true(DECODE(90, 0, 6, NODE('a'), WORD(1), WORD(1), WORD(1), WORD(1), WORD(1), WORD(1), WORD(1)) == TERM_NONE);
    decoder.atom_exists = no_atom_exists;
    assert_true(DECODE(NODE('z')) == TERM_NONE && atom_find("z@h", 3, ERL_NIF_UTF8) == TERM_NONE);
    assert_false(enif_has_pending_exception(env, NULL));
    struct term_encoder encoder = {0};
    assert_false(term_encode(&encoder, enif_make_tuple(env, 1, TERM_NONE)) || term_encode(&encoder, TERM_SCHEDULED));
    term_encoder_fini(&encoder);
}

static void a_queue_outlives_its_terms(void **state) {
    enum { PARTS = 40 };
    ERL_NIF_TERM list = TERM_NIL, tail;
    for (int i = PARTS; i > 0; i--)
        list = enif_make_list_cell(env, filled(env, i, i % 2 ? 100 : 10), list);
    ErlNifIOVec storage, *in_env = &storage, *owned = NULL;
    assert_false(enif_inspect_iovec(env, 9, enif_make_list(env, 1, integer(1)), &tail, &in_env));
    assert_true(enif_inspect_iovec(env, 2, list, &tail, &in_env) && in_env->size == 110);
    assert_true(enif_inspect_iovec(NULL, PARTS, tail, &tail, &owned) && owned->iovcnt == PARTS - 2 && tail == TERM_NIL);
    ErlNifIOQueue *queue = enif_ioq_create(ERL_NIF_IOQ_NORMAL);
    assert_false(enif_ioq_enqv(queue, in_env, 111));
    assert_true(enif_ioq_enqv(queue, in_env, 103));
    enif_clear_env(env);
    assert_true(enif_ioq_enqv(queue, owned, 0));
    enif_free_iovec(owned);
    size_t size;
    assert_true(enif_ioq_peek_head(env, queue, &size, &list) && enif_is_identical(list, filled(env, 2, 7)));
    assert_false(enif_ioq_deq(queue, enif_ioq_size(queue) + 1, NULL));
    assert_true(enif_ioq_deq(queue, enif_ioq_size(queue) - 4, &size) && size == 4);
    int count;
    const SysIOVec *parts = enif_ioq_peek(queue, &count);
    assert_true(count == 1 && parts[0].iov_len == 4 && *(char *)parts[0].iov_base == PARTS);
    enif_ioq_destroy(queue);
}

static void an_atom_fits_into_an_int(void **state) {
    for (int i = 0; i < 5000; i++) {
        char name[32];
        snprintf(name, sizeof name, "small %d", i);
        ERL_NIF_TERM atom = enif_make_atom(env, name);
        assert_true(atom <= INT_MAX);
        assert_string_equal(atom_text(atom, NULL), name);
    }
}

static void only_identical_terms_share_a_hash(void **state) {
    ERL_NIF_TERM map = DECODE(116, WORD(2), 97, 1, 106, 97, 2, 106);
    ERL_NIF_TERM terms[] = {
        map, DECODE(116, WORD(2), 97, 1, 106, 97, 2, 97, 0), DECODE(97, 1), enif_make_double(env, 1),
        DECODE(107, 0, 2, 1, 2), DECODE(107, 0, 2, 2, 1), DECODE(104, 2, 97, 1, 97, 2), DECODE(119, 1, 'a'),
        DECODE(109, WORD(1), 'a'), DECODE(109, WORD(2), 'a', 0), DECODE(HANDLE(1, 7)), DECODE(HANDLE(1, 8)),
        enif_make_int64(env, INT64_MAX), enif_make_int64(env, -INT64_MAX),
    };
    assert_int_equal(term_hash(map, 0), term_hash(DECODE(116, WORD(2), 97, 2, 106, 97, 1, 106), 0));
    for (size_t i = 0; i < sizeof terms / sizeof *terms; i++) {
        assert_int_equal(term_hash(terms[i], 0), term_hash(enif_make_copy(other, terms[i]), 0));
        assert_int_not_equal(term_hash(terms[i], 0), term_hash(terms[i], 1));
        for (size_t j = 0; j < i; j++)
            assert_int_not_equal(term_hash(terms[i], 0), term_hash(terms[j], 0));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(integers_keep_their_limits, reset),
        cmocka_unit_test_teardown(terms_have_the_order_of_erlang, reset),
        cmocka_unit_test_teardown(a_local_pid_outlives_its_env, reset),
        cmocka_unit_test_teardown(threads_get_the_same_atoms, reset),
        cmocka_unit_test_teardown(texts_have_an_encoding, reset),
        cmocka_unit_test_teardown(a_binary_changes_its_owner, reset),
        cmocka_unit_test_teardown(a_nul_may_follow_a_new_binary, reset),
        cmocka_unit_test_teardown(terms_hold_resources, reset),
        cmocka_unit_test_teardown(maps_are_persistent, reset),
        cmocka_unit_test_teardown(a_depth_of_a_million_works, reset),
        cmocka_unit_test_teardown(malformed_terms_are_refused, reset),
        cmocka_unit_test_teardown(a_queue_outlives_its_terms, reset),
        cmocka_unit_test_teardown(an_atom_fits_into_an_int, reset),
        cmocka_unit_test_teardown(only_identical_terms_share_a_hash, reset),
    };
    return cmocka_run_group_tests(tests, reset, NULL);
}
