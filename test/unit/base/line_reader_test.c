/* Reading lines as different editors save them. Each file format that uses this reader tests its variants in its own test. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/line_reader.h"
#include "support/variants.h"

/* `expected` has all lines, each followed by a |. */
static void expect(const char *bytes, size_t size, bool paragraphs, const char *expected) {
    for (int from_file = 0; from_file < 2; from_file++) {
        struct line_reader reader = {.paragraphs = paragraphs};
        char all[1000] = "", *line;
        size_t line_size;
        int outcome;
        if (from_file) {
            reader.file = tmpfile();
            assert_non_null(reader.file);
            assert_int_equal(fwrite(bytes, 1, size, reader.file), size);
            rewind(reader.file);
        } else {
            reader.at = bytes;
            reader.left = size;
        }
        while ((outcome = line_reader_next(&reader, &line, &line_size)) == 1) {
            assert_int_equal(strlen(line), line_size);
            strcat(strcat(all, line), "|");
        }
        assert_int_equal(outcome, 0);
        assert_string_equal(all, expected);
        line_reader_close(&reader);
        if (from_file)
            fclose(reader.file);
    }
}

#define EXPECT(bytes, expected) expect(bytes, sizeof bytes - 1, false, expected)

static void every_end_ends_a_line(void **state) {
    (void)state;
    EXPECT("", "");
    EXPECT("a", "a|");
    EXPECT("a\n", "a|");
    EXPECT("\n\na\n\n", "||a||");
    EXPECT("a\r\nb\rc\nd\r\n", "a|b|c|d|");
    EXPECT("\r\n\r\n\r\r", "||||");
    EXPECT("a\xe2\x80\xa8" "b\xc2\x85" "c", "a\xe2\x80\xa8" "b\xc2\x85" "c|");
    expect("a\xe2\x80\xa8" "b\xc2\x85" "c\xe2\x80\xa9", 11, true, "a|b|c|");
}

static void every_encoding_is_read(void **state) {
    (void)state;
    EXPECT("\xef\xbb\xbf" "a\n", "a|");
    EXPECT("\xef\xbb\xbf", "");
    EXPECT("\xef\xbb", "\xef\xbb|");
    EXPECT("\xff\xfe" "a\0\n\0", "a|");
    EXPECT("\xfe\xff\0a\0\r\0\n\0b", "a|b|");
    EXPECT("\xff\xfe\xe4\0\xac\x20\x3d\xd8\x00\xde", "\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80|");
    EXPECT("\xff\xfe\x3d\xd8" "a\0", "\xef\xbf\xbd|"); /* a lone surrogate also consumes the next character */
    EXPECT("\xff\xfe" "a", "");
    EXPECT("gr\xfc\xdf\n", "gr\xfc\xdf|"); /* Latin-1 stays unchanged */
}

static void a_zero_is_told(void **state) {
    (void)state;
    struct line_reader reader = {.at = "ab\0c\n", .left = 5};
    char *line;
    size_t size;
    assert_int_equal(line_reader_next(&reader, &line, &size), 1);
    assert_int_equal(size, 4);
    line_reader_close(&reader);
}

static void check_trim(const char *given, const char *expected) {
    char text[100];
    strcpy(text, given);
    assert_string_equal(line_trim(text), expected);
}

static void blanks_are_cut_off(void **state) {
    (void)state;
    check_trim("", "");
    check_trim(" \xc2\xa0 ", "");
    check_trim("\t a b\xc2\xa0\xe2\x80\x8b ", "a b");
    check_trim("\xa0" "a\xa0", "a"); /* Windows-1252 */
    check_trim("\xef\xbb\xbf" "a\xc3\xa0", "a\xc3\xa0"); /* a letter that ends in the same byte */
}

static void check_quoted(const char *given, const char *inside, const char *behind) {
    char text[100], *in = NULL, *after = NULL;
    strcpy(text, given);
    bool quoted = line_unquote(text, &in, &after);
    assert_int_equal(quoted, inside != NULL);
    if (quoted) {
        assert_string_equal(in, inside);
        assert_string_equal(after, behind);
    } else {
        assert_string_equal(text, given);
    }
}

static void quotes_of_all_forms(void **state) {
    (void)state;
    check_quoted("\"a b\" c", "a b", " c");
    check_quoted("'it\"s'", "it\"s", "");
    check_quoted("\xe2\x80\x9c" "a\xe2\x80\x9d", "a", "");
    check_quoted("\x93" "a\x94", "a", "");
    check_quoted("\"\"", "", "");
    check_quoted("'a", NULL, NULL);
    check_quoted("'a\"", NULL, NULL);
    check_quoted("a'b'", NULL, NULL);
    check_quoted("", NULL, NULL);
}

static void check_strange(const char *text, const char *expected) {
    char buffer[80];
    const char *found = line_find_strange(text, buffer, sizeof buffer);
    if (expected)
        assert_string_equal(found, expected);
    else
        assert_null(found);
}

static void what_looks_like_something_else_has_a_name(void **state) {
    (void)state;
    check_strange("a 'b' \"c\"\t", NULL);
    check_strange("gr\xc3\xbc\xc3\x9f \xe0\xa4\x95\xe0\xa5\x8d\xe2\x80\x8d\xe0\xa4\xb7 \xf0\x9f\x91\xa9\xe2\x80\x8d\xf0\x9f\x9a\x80", NULL);
    check_strange("a\xc2\xa0", "a no-break space (U+00A0)");
    check_strange("\xe2\x80\x9c", "a typographic quote (U+201C)");
    check_strange("a\xe2\x80\x8b" "b", "an invisible character (U+200B)");
    check_strange("\xef\xbb\xbf", "a byte-order mark (U+FEFF)");
    check_strange("\x1b[2J", "a control character (U+001B)");
    check_strange("\xe3\x80\x80", "an unusual space (U+3000)");
    char text[] = "\xef\xbb\xbf\xe2\x80\x98" "a\xe2\x80\x99\xc2\xa0.\xc3\xa4";
    line_simplify(text);
    assert_string_equal(text, "'a' .\xc3\xa4");
}

static void lines_are_the_same_in_every_variant(void **state) {
    (void)state;
    for (unsigned seed = 0; seed < 500; seed++) {
        struct variant variant = variant_of("one\n\3two words\n{three, 3}\n", VARIANT_ENCODINGS | VARIANT_ENDS | VARIANT_BLANKS, seed);
        struct line_reader reader = {.at = variant.bytes, .left = variant.size};
        char all[200] = "", *line;
        size_t size;
        while (line_reader_next(&reader, &line, &size) == 1)
            strcat(strcat(all, line_trim(line)), "|");
        if (strncmp(all, "one|two words|{three, 3}|", 25) != 0 || strspn(all + 25, "|") != strlen(all + 25))
            fail_msg("%s: %s", variant.about, all);
        line_reader_close(&reader);
        variant_free(&variant);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_end_ends_a_line),
        cmocka_unit_test(every_encoding_is_read),
        cmocka_unit_test(a_zero_is_told),
        cmocka_unit_test(blanks_are_cut_off),
        cmocka_unit_test(quotes_of_all_forms),
        cmocka_unit_test(what_looks_like_something_else_has_a_name),
        cmocka_unit_test(lines_are_the_same_in_every_variant),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
