/*
 * etf/pattern: the words of the patterns of hm_match and hm_put_format.
 *
 * A pattern is the program's own text, read afresh on each use: cutting it into words is a few comparisons of
 * bytes, and so there is nothing to compile, to keep or to free. What is not well formed, or has other arguments than it asks for, fails: the rest of
 * it is empty then, and so ends whatever reads it. The thread remembers the first failure for who runs handlers (pattern_trouble); when nobody does, it
 * is a line on standard error. Owns nothing, any thread.
 */
#ifndef HM_ETF_PATTERN_H
#define HM_ETF_PATTERN_H

#include <stdarg.h>

#include "base/bytes.h"
#include <hermod/term.h>

struct pattern {
    const char *at;
    const char *whole;
    const char *types; /* of the arguments that are left, see <hermod/typed.h>; NULL: they are what the marks say */
    bool failed;
    va_list *arguments; /* the reader's own */
};

/* What the patterns of this thread did wrong. */
struct pattern_trouble {
    bool is_asked; /* somebody looks at it after each handler */
    bool any;
    bool checks_terms; /* a term for ~t has to be well-formed */
    char text[400];
};
extern _Thread_local struct pattern_trouble pattern_trouble;

/* arguments: those behind `text', which may say that types and the pattern come first. Lent until pattern_end. */
void pattern_begin(struct pattern *pattern, const char *text, va_list *arguments);
/* false: it failed, or there is something behind its term. */
bool pattern_end(struct pattern *pattern);

enum { PATTERN_TEXT_MAX = 1020 }; /* quoted atoms and texts, in bytes */
#define PATTERN_MARKS "one of a b B c f i p r s t u"

__attribute__((cold)) void pattern_fail(struct pattern *pattern, const char *expected);
/* The placeholder that was just read has no argument, or one of the wrong type. */
__attribute__((cold)) void pattern_fail_argument(struct pattern *pattern, const char *expected);

static inline void pattern_skip_space(struct pattern *pattern) {
    static const bool is_space[256] = {[' '] = true, ['\n'] = true, ['\t'] = true};
    const char *at = pattern->at;
    while (is_space[(uint8_t)*at])
        at++;
    pattern->at = at;
}

/* Whether the next word is this character, which is then consumed. */
static inline bool pattern_next_is(struct pattern *pattern, char c) {
    pattern_skip_space(pattern);
    if (*pattern->at != c)
        return false;
    pattern->at++;
    return true;
}

__attribute__((cold)) void pattern_fail_character(struct pattern *pattern, char expected);

static inline void pattern_expect(struct pattern *pattern, char c) {
    if (!pattern_next_is(pattern, c))
        pattern_fail_character(pattern, c);
}

/* => or := */
static inline void pattern_expect_pair(struct pattern *pattern, const char *pair) {
    if (!pattern_next_is(pattern, pair[0]) || !pattern_next_is(pattern, pair[1]))
        pattern_fail(pattern, pair);
}

static inline bool pattern_is_digit(char c) {
    return c >= '0' && c <= '9';
}

static inline bool pattern_is_atom_character(char c) {
    __extension__ static const bool is_allowed[256] = {['a' ... 'z'] = true, ['A' ... 'Z'] = true, ['0' ... '9'] = true, ['_'] = true, ['@'] = true};
    return is_allowed[(uint8_t)c];
}

/* After an element: true at a comma, false at the closing bracket. */
static inline bool pattern_more(struct pattern *pattern, char closing) {
    if (pattern_next_is(pattern, ','))
        return true;
    pattern_expect(pattern, closing);
    return false;
}

/* An atom without quotes, at a small letter. */
static inline struct bytes pattern_bare_atom(struct pattern *pattern) {
    const char *start = pattern->at, *end = start;
    while (pattern_is_atom_character(*end))
        end++;
    pattern->at = end;
    return bytes_of(start, (size_t)(end - start));
}

/* 'text' or "text" with the escapes \n \r \t \e \0 \s \\ \' \"; in place when it has none, else in `room`. */
struct bytes pattern_quoted(struct pattern *pattern, char room[PATTERN_TEXT_MAX]);
/* <<"text">> or <<>>, at its first character; as pattern_quoted. */
struct bytes pattern_binary(struct pattern *pattern, char room[PATTERN_TEXT_MAX]);
/* A number, at its first digit or minus. When it is a float *is_float is true and its text is returned. */
int64_t pattern_integer(struct pattern *pattern, bool *is_float, struct bytes *text);

/* How many elements stand between here and `closing`, separated by commas; nothing is consumed. */
uint32_t pattern_count(struct pattern *pattern);

/* Reads the key of a map in a match. Returns its text, whose `at` is NULL for an integer and for a text with escapes. */
struct bytes pattern_key(struct pattern *pattern);
/* Reads one term of a match, and takes no arguments. */
void pattern_skip_term(struct pattern *pattern);

/* ---- arguments ---- */

enum { PATTERN_ANY = 0 }; /* without types */

/* The letter of the next argument, which is consumed; PATTERN_ANY when nobody knows. After a failure 'p' and no argument. */
static inline char pattern_next_type(struct pattern *pattern) {
    return pattern->types && *pattern->types ? *pattern->types++ : PATTERN_ANY;
}

#endif
