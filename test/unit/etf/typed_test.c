/* Format and pattern arguments whose C type differs from what the pattern says, as often happens in users' code. */
#include "etf_cmocka.h"

#include <math.h>

#include "etf/pattern.h"

static hm_build *build;

static int begin(void **state) {
    (void)state;
    build = hm_build_new();
    pattern_trouble = (struct pattern_trouble){.is_asked = true};
    return build ? 0 : -1;
}

static int end(void **state) {
    (void)state;
    hm_build_free(build);
    return 0;
}

#define EXPECT(text, ...)                                                                        \
    do {                                                                                         \
        char *printed = NULL;                                                                    \
        hm_build_reset(build);                                                                   \
        hm_put_format(build, __VA_ARGS__);                                                       \
        assert_int_equal(hm_build_error(build), HM_OK);                                          \
        assert_int_equal(hm_term_print(hm_build_term(build), HM_SYNTAX_ERLANG, 0, &printed), 0); \
        assert_string_equal(printed, text);                                                      \
        free(printed);                                                                           \
    } while (0)

static void any_number_will_do(void **state) {
    (void)state;
    int minus = -12;
    unsigned char small = 200;
    unsigned long long large = UINT64_MAX;
    float half = 0.5f;
    EXPECT("{-12,200,18446744073709551615,-1,true}", "{~i, ~i, ~i, ~u, ~a}", minus, small, large, -1, "true");
    EXPECT("[3.0,0.5,-12.0,1.5]", "[~f, ~f, ~f, ~f]", 3, half, minus, 1.5L);
}

static void a_bit_field_is_a_number(void **state) {
    (void)state;
    struct {
        unsigned three : 3;
        int five : 5;
        bool one : 1;
        unsigned long long forty : 40;
    } fields = {5, -7, true, 1ull << 39};
    EXPECT("[5,-7,1,549755813888,-7.0]", "[~i, ~i, ~u, ~i, ~f]", fields.three, fields.five, fields.one, fields.forty, fields.five);
}

static void texts_that_are_there_or_not(void **state) {
    (void)state;
    const char *none = NULL;
    struct hm_text part = {"Annabel", 3};
    EXPECT("[nil,nil,nil]", "[~s, ~a, ~c]", none, none, none);
    EXPECT("[<<\"Ann\">>,'Ann',\"Ann\",<<\"Ann\">>]", "[~s, ~a, ~c, ~b]", part, part, part, part);
    hm_build_reset(build);
    hm_put_text(build, NULL);
    assert_true(hm_is_atom(hm_build_term(build), "nil"));
    hm_build_reset(build);
    hm_put_binary(build, none, 4);
    assert_int_equal(hm_build_error(build), HM_EINVAL);
}

/* The comma in a compound literal splits it into two macro arguments. */
static void a_term_may_be_written_down(void **state) {
    (void)state;
    static const unsigned char seven[] = {97, 7};
    EXPECT("{7,5}", "{~t, ~i}", (hm_term){seven, sizeof seven}, (int64_t)5);
    assert_true(hm_match((hm_term){seven, sizeof seven}, "7"));
}

#define TEN (int64_t)1, (int64_t)2, (int64_t)3, (int64_t)4, (int64_t)5, (int64_t)6, (int64_t)7, (int64_t)8, (int64_t)9, (int64_t)0
#define TEN_MARKS "~i,~i,~i,~i,~i,~i,~i,~i,~i,~i"

static void any_number_of_arguments_will_do(void **state) {
    (void)state;
    EXPECT("[1,2,3,4,5,6,7,8,9,0,1,2,3,4,5,6,7,8,9,0,1,2,3,4,5,6,7,8,9,0,1,2,3,4,5,6,7,8,9,0,1,2,3,4,5,6,7,8,9,0]",
        "[" TEN_MARKS "," TEN_MARKS "," TEN_MARKS "," TEN_MARKS "," TEN_MARKS "]", TEN, TEN, TEN, TEN, TEN);
}

static void results_have_any_type(void **state) {
    (void)state;
    struct {
        int x, behind;
        short narrow;
        uint8_t byte;
        unsigned natural;
        float real;
    } got = {.behind = 7};
    hm_put_format(build, "{-3, 300, 255, 4000000000, 5}");
    hm_term term = hm_build_term(build);
    assert_true(hm_match(term, "{~i, ~i, ~i, ~u, ~f}", &got.x, &got.narrow, &got.byte, &got.natural, &got.real));
    assert_int_equal(got.x, -3);
    assert_int_equal(got.behind, 7);
    assert_int_equal(got.narrow, 300);
    assert_int_equal(got.byte, 255);
    assert_true(got.natural == 4000000000 && got.real == 5);
    /* A number that does not fit the variable does not match. */
    assert_false(hm_match(term, "{_, ~i, _, _, _}", &got.byte));
    assert_false(hm_match(term, "{_, _, _, ~i, _}", &got.x));
    assert_false(hm_match(term, "{~u, _, _, _, _}", &got.x));
    assert_false(pattern_trouble.any);
}

static void marks_are_the_same_for_both(void **state) {
    (void)state;
    struct hm_text text, list;
    hm_term id;
    hm_put_format(build, "{~s, ~c, ~c}", "Ann", "Bob", "\xC3\xA9");
    assert_true(hm_match(hm_build_term(build), "{~s, ~c, _}", &text, &list));
    assert_true(text.size == 3 && memcmp(text.at, "Ann", 3) == 0 && list.size == 3 && memcmp(list.at, "Bob", 3) == 0);
    assert_false(hm_match(hm_build_term(build), "{_, _, ~c}", &list)); /* its bytes are not valid text */
    assert_false(hm_match(hm_build_term(build), "{~p, _, _}", &id));
    assert_false(hm_match(hm_build_term(build), "{~r, _, _}", &id));
    assert_false(pattern_trouble.any);
}

#define EXPECT_TROUBLE(expected)                              \
    do {                                                      \
        assert_true(pattern_trouble.any);                     \
        assert_non_null(strstr(pattern_trouble.text, expected)); \
        pattern_trouble.any = false;                          \
    } while (0)

static void what_is_wrong_fails_and_says_where(void **state) {
    (void)state;
    static const char *const WRONG[] = {"{ok",      "[a, b", "{ok, ~x}", "~",     "{a b}",      "{ok} more",            "\"open", "'open\\", "<<5>>",
                                        "-",        "#{a => }", "#{a}",  "[a | b, c]", "99999999999999999999", "",       "{ok,, b}", "Name"};
    int number;
    char why[200];
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        hm_build_reset(build);
        hm_put_format(build, WRONG[i], "value");
        if (hm_build_error(build) != HM_EINVAL)
            print_error("accepted: %s\n", WRONG[i]);
        assert_int_equal(hm_build_error(build), HM_EINVAL);
        EXPECT_TROUBLE("expected");
        assert_int_equal(hm_pattern_check(WRONG[i], false, why, sizeof why), HM_EINVAL);
        assert_non_null(strstr(why, "expected"));
        assert_false(pattern_trouble.any);
    }
    hm_build_reset(build);
    hm_put_format(build, "{~i, ~i}", 1);
    assert_int_equal(hm_build_error(build), HM_EINVAL);
    EXPECT_TROUBLE("expected an argument for ~i at \"}\"");
    hm_build_reset(build);
    hm_put_format(build, "~s", 5);
    assert_int_equal(hm_build_error(build), HM_EINVAL);
    EXPECT_TROUBLE("expected a string for ~s");
    hm_build_reset(build);
    hm_put_format(build, "#{__struct__ => a}");
    EXPECT_TROUBLE("quote the atom: '__struct__'");
    hm_build_reset(build);
    hm_put_format(build, "#{a => 1}");
    assert_false(hm_match(hm_build_term(build), "#{__struct__ := a}"));
    EXPECT_TROUBLE("quote the atom: '__struct__'");
    hm_build_reset(build);
    hm_put_format(build, "{ok, 5}");
    assert_false(hm_match(hm_build_term(build), "{ok, ~s}", &number));
    EXPECT_TROUBLE("expected a struct hm_text * for ~s");
    assert_false(hm_match(hm_build_term(build), "{ok, ~p}", &number));
    EXPECT_TROUBLE("expected an hm_term * for ~p");
    assert_false(hm_match(hm_build_term(build), "{ok, ~x}", &number));
    EXPECT_TROUBLE("{ok, ~x}");
}

static void patterns_can_be_checked(void **state) {
    (void)state;
    assert_int_equal(hm_pattern_check("{ok, [~i, 'a b' | ~t], <<\"x\">>, 1.5e3, _}", true, NULL, 0), HM_OK);
    assert_int_equal(hm_pattern_check("#{a => [], \"b\" => {~s}, ~a => -5}", false, NULL, 0), HM_OK);
    assert_int_equal(hm_pattern_check("_", false, NULL, 0), HM_EINVAL);
    assert_int_equal(hm_pattern_check("#{a => 1}", true, NULL, 0), HM_EINVAL);
    assert_int_equal(hm_pattern_check(NULL, true, NULL, 0), HM_EINVAL);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(any_number_will_do, begin, end),
        cmocka_unit_test_setup_teardown(a_bit_field_is_a_number, begin, end),
        cmocka_unit_test_setup_teardown(texts_that_are_there_or_not, begin, end),
        cmocka_unit_test_setup_teardown(a_term_may_be_written_down, begin, end),
        cmocka_unit_test_setup_teardown(any_number_of_arguments_will_do, begin, end),
        cmocka_unit_test_setup_teardown(results_have_any_type, begin, end),
        cmocka_unit_test_setup_teardown(marks_are_the_same_for_both, begin, end),
        cmocka_unit_test_setup_teardown(what_is_wrong_fails_and_says_where, begin, end),
        cmocka_unit_test_setup_teardown(patterns_can_be_checked, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
