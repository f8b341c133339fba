/* Lists as ei writes them when their length is unknown: each piece is the tail of the previous one. */
#include "etf_cmocka.h"

#include "etf/check.h"

enum { MANY = 600000 }; /* too many for recursion, and for quadratic work */

#define HEAD "l\0\0\0\1"
#define PIECE HEAD "a\1"

static hm_term repeated(size_t count, struct bytes part, struct bytes end) {
    struct writer out;
    writer_init(&out, SIZE_MAX);
    while (count-- > 0)
        writer_put(&out, part.at, part.size);
    writer_put(&out, end.at, end.size);
    assert_int_equal(out.error, HM_OK);
    return (hm_term){out.at, out.size};
}
#define REPEATED(count, part, end) repeated(count, bytes_of(part, sizeof(part) - 1), bytes_of(end, sizeof(end) - 1))

static int check_and_drop(hm_term term, uint32_t depth, uint32_t terms) {
    hm_term checked;
    int error = hm_term_check(term.bytes, term.size, true, &(struct hm_check_limits){depth, terms}, &checked);
    drop(term);
    return error;
}

static void pieces_are_one_level(void **state) {
    assert_int_equal(check_and_drop(REPEATED(MANY, PIECE, "j"), 1, 0), HM_OK);
    assert_int_equal(check_and_drop(REPEATED(MANY, HEAD "h\1" PIECE PIECE "j", "j"), 3, 0), HM_OK);
    assert_int_equal(check_and_drop(REPEATED(MANY, PIECE, ""), 0, 0), HM_EBADTERM);
}

static void the_limits_stay(void **state) {
    assert_int_equal(check_and_drop(REPEATED(2, PIECE HEAD, "jjj"), 1, 0), HM_ELIMIT); /* a list as an element */
    assert_int_equal(check_and_drop(REPEATED(1, "h\1" PIECE, "j"), 1, 0), HM_ELIMIT);  /* a list at a tuple's end */
    assert_int_equal(check_and_drop(REPEATED(1, PIECE "h\1", "j"), 1, 0), HM_ELIMIT);  /* a tuple as a tail */
    assert_int_equal(check_and_drop(REPEATED(2000, "l\0\0\0\0", "j"), 0, 0), HM_ELIMIT);
    assert_int_equal(check_and_drop(REPEATED(2000, PIECE, "j"), 0, 2000), HM_ELIMIT);
}

static void lists_with_the_same_pieces_are_compared_to_their_ends(void **state) {
    hm_term list = REPEATED(MANY, PIECE, PIECE "j"), same = REPEATED(MANY, PIECE, "k\0\1\1"), shorter = REPEATED(MANY, PIECE, "j");
    assert_true(hm_term_equal(list, same) && hm_term_equal(same, list));
    assert_false(hm_term_equal(list, shorter) || hm_term_equal(shorter, list));
    assert_true(hm_term_compare(shorter, list) < 0);
    drop(list);
    drop(same);
    drop(shorter);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pieces_are_one_level),
        cmocka_unit_test(the_limits_stay),
        cmocka_unit_test(lists_with_the_same_pieces_are_compared_to_their_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
