#include "etf_cmocka.h"

#include "etf/check.h"
#include "etf/flatten.h"
#include "support/alloc.h"

enum { LIMIT = CHECK_DEPTH_DEFAULT, KEPT = FLATTEN_KEPT_LISTS, DEEP = 3000 };

#define LIST1 "l\0\0\0\1"
#define LIST2 "l\0\0\0\2"
#define TUPLE1 "h\1"
#define NIL "j"
#define TEXT "m\0\0\0\1x"
#define ATOM "w\1z"
#define FLAT_TEXT LIST1 TEXT NIL

static struct writer sent, expected;

static void repeat(struct writer *out, size_t count, const char *bytes, size_t size) {
    while (count-- > 0)
        writer_put(out, bytes, size);
}
#define REPEAT(out, count, literal) repeat(&(out), count, literal, sizeof(literal) - 1)
#define NEST(out, count, before, inner, after) (REPEAT(out, count, before), REPEAT(out, 1, inner), REPEAT(out, count, after))
#define BOTH(count, literal) (REPEAT(sent, count, literal), REPEAT(expected, count, literal))

static int reset(void **state) {
    writer_fini(&sent);
    writer_fini(&expected);
    writer_init(&sent, SIZE_MAX);
    writer_init(&expected, SIZE_MAX);
    return 0;
}

/* Adds deep iodata directly inside `outer` lists. */
static void put_iodata(unsigned outer) {
    NEST(sent, DEEP, LIST1, TEXT, NIL);
    NEST(expected, outer < KEPT ? KEPT - outer : 0, LIST1, FLAT_TEXT, NIL);
}

static void assert_flattened(uint32_t limit) {
    struct block *flat;
    assert_int_equal(flatten_term(bytes_of(sent.at, sent.size), limit, &flat), HM_OK);
    assert_true(bytes_equal(block_bytes(flat), bytes_of(expected.at, expected.size)));
    block_release(flat);
    reset(NULL);
}

static void assert_refused(uint32_t limit) {
    struct block *flat;
    assert_int_equal(flatten_term(bytes_of(sent.at, sent.size), limit, &flat), HM_ELIMIT);
    reset(NULL);
}

static void keeps_the_outer_lists(void **state) {
    NEST(sent, LIMIT + 1, LIST1, TEXT, NIL);
    NEST(expected, KEPT, LIST1, FLAT_TEXT, NIL);
    assert_flattened(LIMIT);
    NEST(sent, HM_DEPTH_MAX + 1, LIST1, TEXT, NIL);
    NEST(expected, KEPT, LIST1, FLAT_TEXT, NIL);
    assert_flattened(UINT32_MAX);
}

static void keeps_the_leaves_in_order(void **state) {
    NEST(sent, DEEP, LIST1, LIST2 "a\351" LIST2 "b\0\1\0\0" NIL "k\0\2hi" TEXT, NIL);
    NEST(expected, KEPT, LIST1, "l\0\0\0\4a\351b\0\1\0\0k\0\2hi" TEXT NIL, NIL);
    assert_flattened(LIMIT);
}

static void flattens_a_million_improper_lists(void **state) {
    enum { COUNT = 1000000 };
    NEST(sent, KEPT + COUNT, LIST1, NIL, TEXT);
    REPEAT(expected, KEPT, LIST1);
    writer_u8(&expected, 'l');
    writer_u32(&expected, COUNT);
    REPEAT(expected, COUNT, TEXT);
    REPEAT(expected, 1, NIL);
    REPEAT(expected, KEPT, TEXT);
    assert_flattened(LIMIT);
}

static void keeps_a_neighbour_that_fits(void **state) {
    BOTH(1, LIST2);
    NEST(sent, LIMIT - 1, LIST1, TEXT, NIL);
    NEST(expected, LIMIT - 1, LIST1, TEXT, NIL);
    put_iodata(1);
    BOTH(1, NIL);
    assert_flattened(LIMIT);
}

static void keeps_a_list_in_pieces(void **state) {
    BOTH(2 * KEPT, "l\0\0\0\0" LIST1 TEXT);
    BOTH(1, LIST1);
    put_iodata(1);
    BOTH(1, NIL);
    assert_flattened(LIMIT);
}

static void keeps_a_long_list_from_ei(void **state) {
    BOTH(DEEP, LIST1 TUPLE1 ATOM);
    BOTH(1, LIST1);
    put_iodata(1);
    BOTH(DEEP, LIST1 TEXT);
    BOTH(1, NIL);
    assert_flattened(LIMIT);
}

static void finds_iodata_at_the_last_level(void **state) {
    BOTH(LIMIT - 1, LIST2);
    put_iodata(LIMIT - 1);
    BOTH(LIMIT - 1, ATOM NIL);
    assert_flattened(LIMIT);
    BOTH(LIMIT - 1, TUPLE1);
    NEST(sent, DEEP, LIST1, TEXT, NIL);
    REPEAT(expected, 1, FLAT_TEXT);
    assert_flattened(LIMIT);
    BOTH(LIMIT, TUPLE1);
    put_iodata(LIMIT);
    assert_refused(LIMIT);
}

static void enters_maps_records_and_large_tuples(void **state) {
    BOTH(1, "t\0\0\0\1");
    put_iodata(0);
    BOTH(1, "C\0\0\0\1\0" ATOM ATOM ATOM "i\0\0\0\1");
    put_iodata(0);
    assert_flattened(LIMIT);
}

static void corrects_the_sizes_of_funs(void **state) {
    BOTH(2, "pSIZE\0sixteen of bytes\0\0\0\0\0\0\0\1" ATOM "a\0a\0X" ATOM "\0\0\0\1\0\0\0\0\0\0\0\1");
    size_t head = sent.size / 2;
    put_iodata(0);
    for (size_t field = 1; field < 2 * head; field += head) {
        set_be32(sent.at + field, (uint32_t)(sent.size - field));
        set_be32(expected.at + field, (uint32_t)(expected.size - field));
    }
    assert_flattened(LIMIT);
}

#define REFUSED(before, inner, after) (NEST(sent, DEEP, before, inner, after), assert_refused(LIMIT))

static void refuses_what_is_not_text(void **state) {
    REFUSED(TUPLE1, TEXT, "");
    REFUSED(LIST1, NIL, NIL);
    REFUSED(LIST2, "k\0\2\0\1", "a\2" NIL);
    REFUSED(LIST2 TEXT, ATOM, NIL);
    REFUSED(LIST2 TEXT, "b\377\377\377\377", NIL);
    REFUSED(LIST2 TEXT, "M\0\0\0\1\1\200", NIL);
    REFUSED(LIST1, LIST1 TEXT "a\1", NIL);
    BOTH(1, LIST2);
    put_iodata(1);
    NEST(sent, DEEP, LIST1, "a\1", NIL);
    BOTH(1, NIL);
    assert_refused(LIMIT);
}

static void refuses_malformed_terms(void **state) {
    REFUSED(LIST1, TEXT, "");
    REFUSED(LIST1, TEXT, NIL NIL);
    REFUSED(LIST1, "m\177\0\0\0", NIL);
}

/* A comparison of the keys as they were sent would overflow the stack. */
static void refuses_equal_keys(void **state) {
    BOTH(1, "t\0\0\0\2");
    for (int i = 0; i < 2; i++) {
        NEST(sent, 500000, LIST1, TEXT, NIL);
        BOTH(1, ATOM);
    }
    assert_refused(LIMIT);
}

static void obeys_a_lowered_limit(void **state) {
    put_iodata(0);
    assert_refused(LIMIT - 1);
}

static void reports_each_failed_allocation(void **state) {
    put_iodata(0);
    for (long n = 0;; n++) {
        struct block *flat = NULL;
        alloc_fail_at(n);
        int error = flatten_term(bytes_of(sent.at, sent.size), LIMIT, &flat);
        bool has_failed = alloc_failed();
        alloc_fail_never();
        block_release(flat);
        assert_int_equal(error, has_failed ? HM_ENOMEM : HM_OK);
        if (!has_failed)
            break;
    }
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, reset, reset)
    const struct CMUnitTest tests[] = {
        TEST(keeps_the_outer_lists),
        TEST(keeps_the_leaves_in_order),
        TEST(flattens_a_million_improper_lists),
        TEST(keeps_a_neighbour_that_fits),
        TEST(keeps_a_list_in_pieces),
        TEST(keeps_a_long_list_from_ei),
        TEST(finds_iodata_at_the_last_level),
        TEST(enters_maps_records_and_large_tuples),
        TEST(corrects_the_sizes_of_funs),
        TEST(refuses_what_is_not_text),
        TEST(refuses_malformed_terms),
        TEST(refuses_equal_keys),
        TEST(obeys_a_lowered_limit),
        TEST(reports_each_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
