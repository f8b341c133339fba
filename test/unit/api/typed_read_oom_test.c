/* Typed functions return their argument, or say what is wrong with it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <hermod/native.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/platform.h"
#include "otp/functions/mfa.h"
#include "otp/typed/call.h"
#include "support/alloc.h"

/* Takes terms in Erlang's syntax. */
#define RETURNS(function, argument, result) expect_text(#function, argument, result, NULL)
#define KEEPS(function, argument) RETURNS(function, argument, argument)
#define REFUSES(function, argument, message) expect_text(#function, argument, NULL, message)
#define ENCODED(literal) ((hm_term){(const uint8_t *)(literal), sizeof(literal) - 1})

HM_LIST(ints, int)
HM_LIST(naturals, uint64)
HM_LIST(octets, uint8)
HM_LIST(floats, double)
HM_LIST(flags, boolean)
HM_LIST(strings, string)
HM_LIST(binaries, binary)
HM_LIST(terms, term)
HM_LIST(matrix, ints)
HM_MAP(counts, string, int)
HM_OPTIONAL(note, string)
HM_TUPLE(point, (double, x), (double, y))
HM_LIST(points, point)
HM_STRUCT(line, "Shop.Line", (int, z), (ints, sizes), (string, a), (note, note))
HM_LIST(lines, line)
HM_STRUCT(times, "", (int, created_at), (int, updated_at), (int, first_seen_at), (int, final_seen_at), (int, t))
HM_LIST(all_times, times)

#define SAME(type) HM_DEF(type, same_##type, (type, value)) { return value; }
SAME(ints)
SAME(naturals)
SAME(octets)
SAME(floats)
SAME(flags)
SAME(strings)
SAME(terms)
SAME(matrix)
SAME(counts)
SAME(points)
SAME(lines)
SAME(all_times)

HM_DEF(binaries, same_binaries, (binaries, value)) {
    for (size_t i = 0; i < value.count; i++)
        if ((uintptr_t)value.at[i].at % BINARY_ALIGNMENT)
            hm_fail("not aligned");
    return value;
}

/* Reads a struct as a C++ library does that was built with the headers of 0.14. */
static bool read_as_old_cxx(hm_term term, void *value) {
    static const struct hm_field names[] = {{"z", NULL, 0}, {"absent", NULL, 0}};
    static const struct hm_codec keys = {.kind = HM_CODEC_STRUCT, .fields = names, .field_count = 2, .text = "Shop.Line"};
    hm_term found[2];
    return hm_find_fields(&keys, term, found) && !found[1].size && hm_read(&hm_codec_int, found[0], value);
}

typedef int hm_ctype_old_cxx;
static const struct hm_codec hm_codec_old_cxx = {.kind = HM_CODEC_CUSTOM, .read = read_as_old_cxx};
HM_DEF(int, same_old_cxx, (old_cxx, value)) { return value; }

static struct event_base *base;
static hm_process *process;

static enum hm_verdict ignore_message(hm_process *self, hm_term message) {
    return HM_CONTINUE;
}

static int setup(void **state) {
    static const struct process_class class = {.module = "caller", .receive = ignore_message};
    struct hm_options options = HM_OPTIONS_INIT;
    hm_node *node;
    options.name = "typed@localhost";
    options.cookie = "c";
    options.no_listen = true;
    options.log_level = HM_LOG_ERROR;
    base = event_base_new();
    return hm_node_new(base, &options, &node, NULL, 0) || hm_export_definitions(node, "read") <= 0 || process_spawn(node, &class, &process);
}

static int teardown(void **state) {
    hm_node_free(process->node);
    event_base_free(base);
    return 0;
}

static hm_build *parse(const char *text) {
    hm_build *build = hm_build_new();
    assert_int_equal(hm_term_parse(text, HM_SYNTAX_ERLANG, build, NULL, 0), HM_OK);
    return build;
}

/* The allocation with the number `failing` fails, unless that is negative. */
static enum mfa_outcome apply(const char *type, hm_term argument, long failing, hm_build *result) {
    char function[HM_ATOM_BYTES];
    hm_build *request = hm_build_new();
    hm_term mfa[3];
    snprintf(function, sizeof function, "same_%s", type);
    hm_put_format(request, "{read, ~a, [~t]}", function, argument);
    assert_true(hm_tuple_elements(hm_build_term(request), 3, mfa));
    otp_of(process->node)->typed->turns.was_slow = false; /* this caller cannot wait for its turn */
    if (failing >= 0)
        alloc_fail_at(failing);
    enum mfa_outcome outcome = mfa_apply(process, mfa[0], mfa[1], mfa[2], result, NULL);
    hm_build_free(request);
    return outcome;
}

/* Expects a value, or else a message after its path. */
static void expect(const char *type, hm_term argument, const char *value, const char *message) {
    hm_build *result = hm_build_new(), *wanted = parse(value ? value : "none");
    char texts[2][PATH_BYTES], both[sizeof texts + sizeof ": "] = "";
    hm_term path, text;
    apply(type, argument, -1, result);
    if (hm_match(hm_build_term(result), "{{hermod_badarg, 1, _, ~t, ~t}, _}", &path, &text) && hm_get_text(path, texts[0], PATH_BYTES, NULL) &&
        hm_get_text(text, texts[1], PATH_BYTES, NULL))
        snprintf(both, sizeof both, "%s: %s", texts[0], texts[1]);
    assert_string_equal(both, message ? message : "");
    assert_true(message || hm_term_equal(hm_build_term(result), hm_build_term(wanted)));
    hm_build_free(result);
    hm_build_free(wanted);
}

static void expect_text(const char *type, const char *argument, const char *value, const char *message) {
    hm_build *parsed = parse(argument);
    expect(type, hm_build_term(parsed), value, message);
    hm_build_free(parsed);
}

static void numbers_keep_their_ranges(void **state) {
    KEEPS(ints, "[0, 255, 256, -1, 2147483647, -2147483648]");
    KEEPS(naturals, "[0, 2147483647, 2147483648, 18446744073709551615]");
    KEEPS(octets, "[0, 255]");
    RETURNS(floats, "[0.5, 1, -300]", "[0.5, 1.0, -300.0]");
    KEEPS(flags, "[true, false]");
    REFUSES(ints, "[1, 2147483648]", "[1]: expected int (-2147483648..2147483647), got 2147483648");
    REFUSES(naturals, "[1000, -1]", "[1]: expected uint64 (0..18446744073709551615), got -1");
    REFUSES(octets, "[256]", "[0]: expected uint8 (0..255), got 256");
    REFUSES(ints, "[0.5]", "[0]: expected int, got 0.5");
    REFUSES(flags, "[true, truer]", "[1]: expected boolean, got truer");
}

static void containers_name_the_place_of_a_mismatch(void **state) {
    KEEPS(matrix, "[[], [1000], \"abc\"]");
    KEEPS(counts, "#{<<\"a\">> => 1, <<\"b\">> => 2}");
    KEEPS(points, "[{0.5, 1.5}, {2.5, 3.5}]");
    REFUSES(matrix, "[[1], a]", "[1]: expected a list, got a");
    REFUSES(matrix, "[[1000 | 2]]", "[0]: expected a proper list, got [1000|2]");
    REFUSES(matrix, "[[a | 2]]", "[0][0]: expected int, got a");
    REFUSES(strings, "\"a\"", "[0]: expected string, got 97");
    REFUSES(counts, "[]", ": expected a map, got []");
    REFUSES(counts, "#{a => 1}", " (a key): expected string, got a");
    REFUSES(counts, "#{<<\"a\">> => b}", "[<<\"a\">>]: expected int, got b");
    REFUSES(points, "[{0.5}]", "[0]: expected a tuple of 2 elements, got {0.5}");
    REFUSES(points, "[{0.5, a}]", "[0].y: expected double, got a");
}

static void rare_encodings_are_read(void **state) {
    expect("ints", ENCODED("l\0\0\0\1a\1l\0\0\0\0l\0\0\0\2a\2a\3k\0\2\4\5"), "[1, 2, 3, 4, 5]", NULL);
    expect("matrix", ENCODED("l\0\0\0\3l\0\0\0\0jk\0\0l\0\0\0\1a\1k\0\1\2j"), "[[], [], [1, 2]]", NULL);
    expect("terms", ENCODED("k\0\2\1\2"), "[1, 2]", NULL);
    expect("ints", ENCODED("l\0\0\0\1a\1l\0\0\0\1w\1xj"), NULL, "[1]: expected int, got x");
    expect("points", ENCODED("l\0\0\0\1i\0\0\0\2a\1a\2j"), "[{1.0, 2.0}]", NULL);
    expect("flags", ENCODED("l\0\0\0\1d\0\4truej"), "[true]", NULL);
    expect("lines", ENCODED("l\0\0\0\1t\0\0\0\5d\0\12__struct__s\11Shop.Lines\1za\1v\0\5sizesjd\0\1aM\0\0\0\1\10xd\0\4noted\0\3nilj"),
           "[#{'__struct__' => 'Elixir.Shop.Line', z => 1, sizes => [], a => <<\"x\">>, note => nil}]", NULL);
}

#define LINE "'__struct__' => 'Elixir.Shop.Line'"
#define GOOD_LINE "#{" LINE ", z => 1, sizes => [2], a => <<\"a\">>, note => <<\"n\">>}"

static void each_struct_may_have_other_keys(void **state) {
    RETURNS(lines, "[" GOOD_LINE ", #{a => <<>>, other => [x], 1 => 2, sizes => [], z => 3, " LINE "}, " GOOD_LINE "]",
            "[" GOOD_LINE ", #{" LINE ", z => 3, sizes => [], a => <<>>, note => nil}, " GOOD_LINE "]");
    KEEPS(all_times, "[#{t => 0, created_at => 1, updated_at => 2, first_seen_at => 3, final_seen_at => 4},"
                     " #{t => 5, updated_at => 6, created_at => 7, final_seen_at => 8, first_seen_at => 9},"
                     " #{t => 5, updated_at => 6, created_at => 7, first_seen_at => 8, final_seen_at => 9}]");
    REFUSES(lines, "[" GOOD_LINE ", #{" LINE ", z => 1, sizes => [2], b => <<>>}]", "[1].a: expected string, got nothing");
}

static void the_order_of_keys_does_not_choose_the_error(void **state) {
    REFUSES(lines, "[#{a => 1, sizes => 2, z => x, " LINE "}]", "[0].z: expected int, got x");
    REFUSES(lines, "[#{a => 1, sizes => 2, z => 3, " LINE "}]", "[0].sizes: expected a list, got 2");
    REFUSES(lines, "[#{a => 1, " LINE "}]", "[0].z: expected int, got nothing");
    REFUSES(lines, "[#{z => x}]", "[0]: expected %Shop.Line{}, got #{z => x}");
    REFUSES(lines, "[" GOOD_LINE ", #{'__struct__' => 'Elixir.Shop.Lime'}]", "[1]: expected %Shop.Line{}, got #{'__struct__' => 'Elixir.Shop.Lime'}");
    REFUSES(lines, "[#{z => x, <<\"note\">> => 1, " LINE "}]", "[0]: expected an atom as the key, got <<\"note\">>");
    RETURNS(lines, "[#{<<\"z\">> => 0, " LINE ", z => 1, sizes => [2], a => <<\"a\">>, note => <<\"n\">>}]", "[" GOOD_LINE "]");
}

static void older_libraries_find_their_fields(void **state) {
    RETURNS(old_cxx, GOOD_LINE, "1");
    REFUSES(old_cxx, "#{z => 1}", ": expected %Shop.Line{}, got #{z => 1}");
}

static void texts_of_each_size_are_whole(void **state) {
    enum { LONGEST = 1100 };
    char text[LONGEST];
    hm_build *list = hm_build_new(), *result = hm_build_new();
    hm_put_list(list, LONGEST);
    for (size_t size = 0; size < LONGEST; size++) {
        hm_put_binary(list, text, size);
        text[size] = (char)(1 + size % UINT8_MAX);
    }
    hm_put_nil(list);
    for (int i = 0; i < 2; i++, hm_build_reset(result)) {
        assert_int_equal(apply(i ? "strings" : "binaries", hm_build_term(list), -1, result), MFA_VALUE);
        assert_true(hm_term_equal(hm_build_term(result), hm_build_term(list)));
    }
    hm_build_free(list);
    hm_build_free(result);
}

static void a_zero_byte_is_found_in_each_place(void **state) {
    enum { LONGEST = 40 };
    char text[LONGEST];
    hm_build *list = hm_build_new(), *result = hm_build_new();
    for (size_t size = 1; size <= LONGEST; size++) {
        for (size_t place = 0; place < size; place++, hm_build_reset(list), hm_build_reset(result)) {
            memset(text, 0x80, size);
            text[place] = '\0';
            hm_put_list(list, 1);
            hm_put_binary(list, text, size);
            hm_put_nil(list);
            assert_int_equal(apply("strings", hm_build_term(list), -1, result), MFA_ERROR);
        }
    }
    REFUSES(strings, "[<<\"a\">>, <<1, 0>>]", "[1]: expected string without a zero byte, got <<1,0>>");
    hm_build_free(list);
    hm_build_free(result);
}

static void values_share_no_block_under_the_sanitizer(void **state) {
    struct scratch scratch = {0};
    char *first = scratch_share(&scratch, 3, 1), *second = scratch_share(&scratch, 3, 1);
    assert_int_equal(second == first + 3, !platform_has_asan());
    scratch_fini(&scratch);
}

static void any_allocation_can_fail(void **state) {
    hm_build *lines = parse("[" GOOD_LINE ", " GOOD_LINE "]"), *result = hm_build_new();
    bool has_failed = true;
    for (long n = 0; has_failed; n++, hm_build_reset(result)) {
        enum mfa_outcome outcome = apply("lines", hm_build_term(lines), n, result);
        has_failed = alloc_failed();
        alloc_fail_never();
        hm_term answer = hm_build_term(result);
        assert_true(outcome == MFA_VALUE ? hm_term_equal(answer, hm_build_term(lines)) : has_failed && hm_match(answer, "{system_limit, _}"));
    }
    hm_build_free(lines);
    hm_build_free(result);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_keep_their_ranges),
        cmocka_unit_test(containers_name_the_place_of_a_mismatch),
        cmocka_unit_test(rare_encodings_are_read),
        cmocka_unit_test(each_struct_may_have_other_keys),
        cmocka_unit_test(the_order_of_keys_does_not_choose_the_error),
        cmocka_unit_test(older_libraries_find_their_fields),
        cmocka_unit_test(texts_of_each_size_are_whole),
        cmocka_unit_test(a_zero_byte_is_found_in_each_place),
        cmocka_unit_test(values_share_no_block_under_the_sanitizer),
        cmocka_unit_test(any_allocation_can_fail),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
