/* Text in many scripts, and characters that hide text or change its direction. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include <hermod/text.h>

#include "base/text.h"

static struct bytes bytes_of_text(const char *text) {
    return bytes_of(text, strlen(text));
}

static void expect_line(const char *text, const char *expected) {
    char line[256];
    size_t size = text_show_line(bytes_of_text(text), line, sizeof line);
    assert_string_equal(line, expected);
    assert_int_equal(size, strlen(expected));
    assert_int_equal(hm_is_clean(text, strlen(text)), strcmp(text, expected) == 0);
}

/* Legitimate text: Persian, Malayalam and Sinhala with joiners, Khmer with invisible spaces, Hebrew and Arabic with direction marks, a nested quotation, and
 * emoji for a family, a flag, a keycap and a heart. */
static const char *const written[] = {
    "Reykjavík", "東京　タワー", "กรุงเทพ", "ঢাকা র‍্যাব", "ರಾಜ್‍ಕುಮಾರ್", "می‌خواهم", "അവന്‍", "ශ්‍රී ලංකා", "ភាសា​ខ្មែរ", "שלום!\u200F", "\u061C؟ نعم",
    "he said \u2067שלום\u2069.", "\u202Bשלום \u202Aa\u202C\u202C.", "👨‍👩‍👧", "🧑🏽‍🌾",
    "🏴\U000E0067\U000E0062\U000E0065\U000E006E\U000E0067\U000E007F", "1️⃣", "❤️‍🔥", "\uE000",
    "a\u0301\u0302", "ᠮᠣᠩᠭᠣᠯ᠎ᠠ",
};

static void what_people_write_stays(void **state) {
    (void)state;
    for (size_t i = 0; i < sizeof written / sizeof *written; i++)
        expect_line(written[i], written[i]);
}

static void what_hides_or_turns_is_shown(void **state) {
    (void)state;
    expect_line("ser\u200Dver", "ser\\u200dver");
    expect_line("server\u200C", "server\\u200c");
    expect_line("ad\u00ADmin\uFEFF", "ad\\xadmin\\ufeff");
    expect_line("\u3164", "\\u3164");
    expect_line("x\u202Etxt.exe", "x\\u202etxt.exe");
    expect_line("x\u202Etxt\u202C", "x\\u202etxt\\u202c");
    expect_line("a\u2067b", "a\\u2067b");
    expect_line("a\u2069b", "a\\u2069b");
    expect_line("\u202B\u2066a\u202C\u2069b", "\\u202b\u2066a\\u202c\u2069b"); /* inside an isolate, U+202C cannot close an embedding that began outside */
    expect_line("a\u2028b\n\x1b[2J\xc2\x9b", "a\\u2028b\\x0a\\x1b[2J\\x9b");
    expect_line("👨\u202E\U000E0041", "👨\\u202e\\u{e0041}");
    expect_line("x\U000E0041\U000E0042", "x\\u{e0041}\\u{e0042}");
    expect_line("\uFE0Fa", "\\ufe0fa");
    expect_line("👨‍a", "👨\\u200da");
    expect_line("\xff\xe6\xbc", "\\xff\\xe6\\xbc");
}

static void a_line_that_is_cut_turns_nothing_behind_it(void **state) {
    (void)state;
    char line[16];
    text_show_line(bytes_of_text("a\u2067bcdefghijklm\u2069"), line, sizeof line);
    assert_string_equal(line, "a\\u2067bcdef...");
    text_show_line(bytes_of_text("a\u2067b\u2069cdefghijklm"), line, sizeof line);
    assert_string_equal(line, "a\u2067b\u2069cdef...");
}

static void many_turns_take_no_longer(void **state) {
    enum { COUNT = 200000 };
    char *text = malloc(3 * COUNT);
    (void)state;
    for (size_t i = 0; i < COUNT; i++)
        memcpy(text + 3 * i, "\u2067", 3);
    assert_false(hm_is_clean(text, 3 * (size_t)COUNT));
    struct text rest = text_of(bytes_of(text, 3 * (size_t)COUNT));
    struct text_piece piece;
    while (text_next(&rest, &piece))
        assert_int_equal(piece.kind, TEXT_UNSEEN);
    free(text);
}

/* ---- names ---- */

static bool is_name(const char *text) {
    return hm_is_name(text, strlen(text));
}

static void names(void **state) {
    static const char *const none[] = {
        "", " ", "ann ", " ann", "\u3000ann", "ann\u00A0", "\u2800", "ann\u2800", "ser\u200Bver", "server\u200D", "\u3164",
        "ann\u202E", "ann\u200E", "a\u2067b\u2069", "a\nb", "a\u2028b", "\u0301a", "\xff", "ann\u00AD",
        "\u0455erver", "Ann\u0410", "Jane D\u03bfe", "\u0430\u0301nn", "s\u0435rv3r",
    };
    static const char *const some[] = {"ann", "ann lee", "J. O’Hara", "Jörg", "山田　太郎", "علی‌رضا", "สมชาย", "ശ്രീജിത്ത്", "👩‍🚀 Sam", "a\u0301", "Zoë-2",
                                       "IT-отдел", "Саша Smith", "µTorrent", "Νίκος K.", "AKB48さん"};
    (void)state;
    for (size_t i = 0; i < sizeof none / sizeof *none; i++)
        if (is_name(none[i]))
            fail_msg("%zu is a name", i);
    for (size_t i = 0; i < sizeof some / sizeof *some; i++)
        if (!is_name(some[i]))
            fail_msg("%s is no name", some[i]);
}

static void names_that_look_the_same_are(void **state) {
    static const char *const pairs[][2] = {
        {"Ann", "ann"},           {"ＡＮＮ", "ann"},   {"Jo\u0308rg", "JÖRG"}, {"ſerver", "Server"}, {"ser\u200Bver", "server"}, {"Ann\u00A0Lee", "ann  lee"},
        {"Straße", "STRASSE"},    {"Σίσυφος", "ΣΊΣΥΦΟΣ"}, {"ﬁn", "fin"},           {"O’Hara", "o'hara"},   {"a‐b", "a-b"},             {" ann ", "ann"},
        {"Jean\u2011Luc", "jean-luc"}, {"㎏", "kg"},
    };
    char a[64], b[64];
    (void)state;
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        assert_true(hm_fold_name(a, sizeof a, pairs[i][0], strlen(pairs[i][0])) > 0);
        assert_true(hm_fold_name(b, sizeof b, pairs[i][1], strlen(pairs[i][1])) > 0);
        assert_string_equal(a, b);
    }
    hm_fold_name(a, sizeof a, "ann", 3);
    hm_fold_name(b, sizeof b, "änn", 4);
    assert_string_not_equal(a, b);
    assert_int_equal(hm_fold_name(a, sizeof a, "\xff", 1), 0);
    assert_int_equal(hm_fold_name(a, sizeof a, "  ", 2), 0);
    assert_int_equal(hm_fold_name(a, 4, "anna", 4), 0);
    assert_int_equal(hm_fold_name(a, 4, "ann", 3), 3);
    assert_int_equal(hm_fold_name(a, 5, "änn", 4), 4);
    assert_int_equal(hm_fold_name(a, 4, "änn", 4), 0);
}

/* utf8proc sorts combining marks, which is slow when there are many. */
static void a_name_of_many_marks_is_refused_at_once(void **state) {
    enum { COUNT = 500000 };
    char *name = malloc(2 * COUNT), folded[64];
    (void)state;
    for (size_t i = 0; i < COUNT; i++)
        memcpy(name + 2 * i, i % 2 ? "\u0301" : "\u0323", 2);
    assert_int_equal(hm_fold_name(folded, sizeof folded, name, 2 * (size_t)COUNT), 0);
    free(name);
}

/* Compares with String.printable? of Elixir 1.14, character by character. */
static void text_is_what_the_shells_take_for_it(void **state) {
    static const uint32_t ranges[][2] = {{7, 13}, {27, 27}, {32, 127}, {160, 0xd7ff}, {0xe000, 0xfffd}, {0x10000, 0x10ffff}};
    uint32_t at = 0;
    (void)state;
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
        for (; at < ranges[i][0]; at++)
            assert_true((at >= 0xd800 && at < 0xe000) || !text_is_text(at));
        for (; at <= ranges[i][1]; at++)
            assert_true(text_is_text(at));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_people_write_stays),
        cmocka_unit_test(what_hides_or_turns_is_shown),
        cmocka_unit_test(a_line_that_is_cut_turns_nothing_behind_it),
        cmocka_unit_test(many_turns_take_no_longer),
        cmocka_unit_test(names),
        cmocka_unit_test(names_that_look_the_same_are),
        cmocka_unit_test(a_name_of_many_marks_is_refused_at_once),
        cmocka_unit_test(text_is_what_the_shells_take_for_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
