/* Seeded JSON texts in random spellings, each with the term that it means. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "etf/json.h"

enum { ROUNDS = 3000, MAX_DEPTH = 4 };

static unsigned seed = 1;
static struct writer text;
static hm_build *meaning;
static const char *null_atom;

static unsigned pick(unsigned count) {
    return (unsigned)rand_r(&seed) % count;
}

static void say(const char *token) {
    static const char *const BLANKS[] = {"", "", "", " ", "\n", "\t\r "};
    const char *blank = BLANKS[pick(6)];
    writer_put(&text, blank, strlen(blank));
    writer_put(&text, token, strlen(token));
}

static void spell_character(uint32_t character) {
    char spelling[16];
    int size = (int)utf8_put(character, spelling);
    if (character > 0xffff && pick(2))
        size = sprintf(spelling, "\\u%04x\\u%04X", 0xd7c0 + (character >> 10), 0xdc00 + (character & 0x3ff));
    else if (character <= 0xffff && (character < ' ' || pick(4) == 0))
        size = sprintf(spelling, "\\u%04x", character);
    else if (character == '"' || character == '\\')
        size = sprintf(spelling, "\\%c", (int)character);
    writer_put(&text, spelling, (size_t)size);
}

static void make_string(void) {
    static const uint32_t CHARACTERS[] = {'a', 'a', 'a', 'a', ' ', '"', '\\', '/', 0, '\n', 0x7f, 0xe9, 0x20ac, 0xffff, 0x1f600};
    char bytes[4 * 40];
    size_t size = 0;
    say("\"");
    for (unsigned left = pick(40); left; left--) {
        uint32_t character = CHARACTERS[pick(sizeof CHARACTERS / sizeof *CHARACTERS)];
        spell_character(character);
        size += utf8_put(character, bytes + size);
    }
    writer_u8(&text, '"');
    hm_put_binary(meaning, bytes, size);
}

static void make_number(void) {
    char spelling[40];
    int64_t integer = ((int64_t)pick(2000001) - 1000000) * ((int64_t)1 << pick(43));
    double real = (double)integer / (1 + pick(1000));
    if (pick(2)) {
        sprintf(spelling, "%lld", (long long)integer);
        hm_put_int64(meaning, integer);
    } else {
        sprintf(spelling, pick(2) ? "%.17e" : "%.17E", real);
        hm_put_double(meaning, real);
    }
    say(spelling);
}

static void make_value(int depth);

static void make_array(int depth) {
    unsigned count = pick(5);
    say("[");
    if (count)
        hm_put_list(meaning, count);
    for (unsigned i = 0; i < count; i++) {
        say(i ? "," : "");
        make_value(depth + 1);
    }
    hm_put_nil(meaning);
    say("]");
}

/* Some keys first come with a value that the later one overrides. */
static void make_object(int depth) {
    unsigned count = pick(5);
    say("{");
    hm_put_map(meaning, count);
    for (unsigned i = 0; i < count; i++) {
        char key = (char)('a' + i);
        say(i ? "," : "");
        for (unsigned earlier = pick(4) == 0; earlier + 1 > 0; earlier--) {
            say("\"");
            spell_character((uint32_t)key);
            writer_u8(&text, '"');
            say(earlier ? ":[{\"x\":1,\"x\":2}]," : ":");
        }
        hm_put_binary(meaning, &key, 1);
        make_value(depth + 1);
    }
    say("}");
}

static void make_value(int depth) {
    static const char *const WORDS[] = {"null", "true", "false"};
    unsigned kind = pick(depth < MAX_DEPTH ? 8 : 5);
    if (kind < 3) {
        say(WORDS[kind]);
        hm_put_atom(meaning, kind ? WORDS[kind] : null_atom);
    } else if (kind == 3) {
        make_string();
    } else if (kind == 4) {
        make_number();
    } else {
        (kind == 5 ? make_array : make_object)(depth);
    }
}

/* The copy has exactly this size, so that the sanitizers see a read behind it. */
static int parse(size_t size, enum hm_syntax syntax, hm_build *build) {
    char why[128];
    char *copy = memcpy(malloc(size + !size), text.at, size);
    hm_build_reset(build);
    int error = hm_term_parse_n(copy, size, syntax, build, why, sizeof why);
    free(copy);
    return error;
}

static void a_text_gives_its_term_and_no_part_of_it_parses(void **state) {
    hm_build *parsed = hm_build_new();
    (void)state;
    meaning = hm_build_new();
    writer_init(&text, SIZE_MAX / 2);
    for (int round = 0; round < ROUNDS; round++) {
        enum hm_syntax syntax = round % 2 ? HM_SYNTAX_JSON_OTP : HM_SYNTAX_JSON;
        null_atom = round % 2 ? "null" : "nil";
        writer_reset(&text);
        hm_build_reset(meaning);
        make_object(0);
        if (parse(text.size, syntax, parsed) != HM_OK || !hm_term_equal(hm_build_term(parsed), hm_build_term(meaning)))
            fail_msg("round %d: %.*s", round, (int)text.size, (const char *)text.at);
        assert_int_equal(parse(pick((unsigned)text.size), syntax, parsed), HM_ESYNTAX);
    }
    writer_fini(&text);
    hm_build_free(meaning);
    hm_build_free(parsed);
}

static void the_size_ends_a_text_and_a_nul_does_not(void **state) {
    static const enum hm_syntax SYNTAXES[] = {HM_SYNTAX_ERLANG, HM_SYNTAX_ELIXIR, HM_SYNTAX_ANY, HM_SYNTAX_JSON, HM_SYNTAX_JSON_OTP};
    char why[128];
    hm_build *build = hm_build_new();
    (void)state;
    for (size_t i = 0; i < sizeof SYNTAXES / sizeof *SYNTAXES; i++) {
        hm_build_reset(build);
        assert_int_equal(hm_term_parse_n("[1]\0[2]", 7, SYNTAXES[i], build, why, sizeof why), HM_ESYNTAX);
        assert_int_equal(hm_term_parse_n(NULL, 0, SYNTAXES[i], build, why, sizeof why), HM_ESYNTAX);
        assert_int_equal(hm_term_parse_n("1000next", 4, SYNTAXES[i], build, why, sizeof why), HM_OK);
        assert_true(hm_match(hm_build_term(build), "1000"));
    }
    hm_build_free(build);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_text_gives_its_term_and_no_part_of_it_parses),
        cmocka_unit_test(the_size_ends_a_text_and_a_nul_does_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
