#include "etf/pattern.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "etf/number.h"

_Thread_local struct pattern_trouble pattern_trouble;

/* Elixir's maps, atoms, keywords and module names fail at one of these characters. */
static const char *pattern_hint(const struct pattern *pattern) {
    const char *at = pattern->at;
    if (strncmp(at, "__struct__", 10) == 0)
        return " (quote the atom: '__struct__')";
    bool is_mark = at != pattern->whole && *at && at[-1] == '~';
    bool is_elixir = *at == '%' || (*at == ':' && at[1] != '=') || (*at >= 'A' && *at <= 'Z');
    return is_elixir && !is_mark ? " (use Erlang's syntax without variables: ok, 'Elixir.Name', #{a := _} to match, #{a => 1} to build)" : "";
}

void pattern_fail(struct pattern *pattern, const char *expected) {
    if (!pattern->failed && !pattern_trouble.any) {
        struct pattern_trouble *trouble = &pattern_trouble;
        snprintf(trouble->text, sizeof trouble->text, "\"%.180s\": expected %s at \"%.40s\"%s", pattern->whole, expected, pattern->at,
                 pattern_hint(pattern));
        if (trouble->is_asked)
            trouble->any = true;
        else
            fprintf(stderr, "hermod: bad pattern %s\n", trouble->text);
    }
    pattern->failed = true;
    pattern->at = "";
}

void pattern_fail_argument(struct pattern *pattern, const char *expected) {
    if (pattern->failed)
        return;
    char text[80];
    snprintf(text, sizeof text, "%s for ~%c", expected, pattern->at[-1]);
    pattern_fail(pattern, text);
}

void pattern_fail_character(struct pattern *pattern, char expected) {
    pattern_fail(pattern, (char[]){expected, 0});
}

void pattern_begin(struct pattern *pattern, const char *text, va_list *arguments) {
    *pattern = (struct pattern){.arguments = arguments};
    if (text && text[0] == HM_TYPED[0]) {
        pattern->types = va_arg(*arguments, const char *) + 1;
        text = va_arg(*arguments, const char *);
    }
    pattern->at = pattern->whole = text ? text : "";
}

bool pattern_end(struct pattern *pattern) {
    if (!pattern->failed) {
        pattern_skip_space(pattern);
        if (*pattern->at)
            pattern_fail(pattern, "the end");
    }
    return !pattern->failed;
}

static char unescape(char c) {
    switch (c) {
    case 'n': return '\n';
    case 'r': return '\r';
    case 't': return '\t';
    case 'e': return '\033';
    case 's': return ' ';
    case '0': return 0;
    default: return c;
    }
}

struct bytes pattern_quoted(struct pattern *pattern, char room[PATTERN_TEXT_MAX]) {
    char quote = *pattern->at;
    const char *start = ++pattern->at;
    bool escaped = false;
    const char *plain_end = start;
    while (*plain_end != quote && *plain_end != '\\' && *plain_end)
        plain_end++;
    for (pattern->at = plain_end; *pattern->at != quote; pattern->at++) {
        if (!*pattern->at) {
            pattern_fail(pattern, "a closing quote");
            return bytes_of("", 0);
        }
        if (*pattern->at == '\\') {
            escaped = true;
            if (!*++pattern->at) {
                pattern_fail(pattern, "a character after the backslash");
                return bytes_of("", 0);
            }
        }
    }
    const char *end = pattern->at++;
    if (!escaped)
        return bytes_of(start, (size_t)(end - start));
    size_t size = 0;
    for (const char *p = start; p < end; p++) {
        if (size == PATTERN_TEXT_MAX) {
            pattern_fail(pattern, "no more than 1020 bytes of text with escapes before");
            return bytes_of("", 0);
        }
        room[size++] = *p == '\\' ? unescape(*++p) : *p;
    }
    return bytes_of(room, size);
}

struct bytes pattern_binary(struct pattern *pattern, char room[PATTERN_TEXT_MAX]) {
    struct bytes text = {(const uint8_t *)"", 0};
    pattern_expect(pattern, '<');
    pattern_expect(pattern, '<');
    pattern_skip_space(pattern);
    if (*pattern->at == '"')
        text = pattern_quoted(pattern, room);
    pattern_expect(pattern, '>');
    pattern_expect(pattern, '>');
    return text;
}

int64_t pattern_integer(struct pattern *pattern, bool *is_float, struct bytes *text) {
    const char *start = pattern->at, *p = start;
    char *end;
    if (*p == '-')
        p++;
    *is_float = false;
    *text = bytes_of("", 0);
    if (!pattern_is_digit(*p)) {
        pattern_fail(pattern, "a digit");
        return 0;
    }
    errno = 0;
    int64_t value = strtoll(start, &end, 10);
    *is_float = *end == '.' && pattern_is_digit(end[1]);
    if (*is_float) {
        end++;
        while (pattern_is_digit(*end))
            end++;
        if ((*end == 'e' || *end == 'E') &&
            (pattern_is_digit(end[1]) || (end[1] && pattern_is_digit(end[2])))) {
            end += 2;
            while (pattern_is_digit(*end))
                end++;
        }
    } else if (errno) {
        pattern_fail(pattern, "an integer of 64 bits");
        return 0;
    }
    *text = bytes_of(start, (size_t)(end - start));
    pattern->at = end;
    return value;
}

uint32_t pattern_count(struct pattern *pattern) {
    struct pattern ahead = {.at = pattern->at, .whole = pattern->whole, .failed = pattern->failed};
    char room[PATTERN_TEXT_MAX];
    uint32_t count = 0, depth = 0;
    bool empty = true;
    for (;;) {
        pattern_skip_space(&ahead);
        switch (*ahead.at) {
        case 0:
            if (!ahead.failed)
                pattern_fail(&ahead, "a closing bracket");
            pattern->failed = true;
            pattern->at = "";
            return 0;
        case '\'':
        case '"':
            pattern_quoted(&ahead, room);
            empty = false;
            continue;
        case '{':
        case '[':
            depth++;
            empty = false;
            break;
        case '}':
        case ']':
            if (depth-- == 0)
                return empty ? 0 : count + 1;
            break;
        case '|':
            if (depth == 0)
                return count + 1;
            break;
        case ',':
            count += depth == 0;
            break;
        default: empty = false;
        }
        ahead.at++;
    }
}

struct bytes pattern_key(struct pattern *pattern) {
    char room[PATTERN_TEXT_MAX];
    struct bytes text;
    pattern_skip_space(pattern);
    char c = *pattern->at;
    if (c >= 'a' && c <= 'z')
        return pattern_bare_atom(pattern);
    if (c == '\'' || c == '"' || c == '<') {
        text = c == '<' ? pattern_binary(pattern, room) : pattern_quoted(pattern, room);
        return text.at == (const uint8_t *)room ? (struct bytes){0} : text;
    }
    bool is_wrong = true;
    if (c == '-' || pattern_is_digit(c))
        pattern_integer(pattern, &is_wrong, &text);
    if (is_wrong)
        pattern_fail(pattern, "a literal atom, string or integer as the key");
    return (struct bytes){0};
}

/* ---- check ---- */

/* Reads it as the other two do, without a term and without arguments. */
static void check_term(struct pattern *pattern, bool match);

static void check_directive(struct pattern *pattern) {
    char mark = *pattern->at;
    if (mark && strchr("abBcfiprstu", mark))
        pattern->at++;
    else
        pattern_fail(pattern, PATTERN_MARKS);
}

static void check_elements(struct pattern *pattern, char closing, bool is_map, bool match) {
    if (pattern_next_is(pattern, closing))
        return;
    do {
        if (is_map && match)
            pattern_key(pattern);
        else
            check_term(pattern, match);
        if (is_map) {
            pattern_expect_pair(pattern, match ? ":=" : "=>");
            check_term(pattern, match);
        }
        if (closing == ']' && pattern_next_is(pattern, '|')) {
            check_term(pattern, match);
            pattern_expect(pattern, ']');
            return;
        }
    } while (pattern_more(pattern, closing));
}

static void check_quoted(struct pattern *pattern) {
    char room[PATTERN_TEXT_MAX];
    if (*pattern->at == '<')
        pattern_binary(pattern, room);
    else
        pattern_quoted(pattern, room);
}

static void check_term(struct pattern *pattern, bool match) {
    bool is_float;
    struct bytes text;
    double number;
    pattern_skip_space(pattern);
    char c = *pattern->at;
    if (c == '~' || c == '{' || c == '[' || (c == '_' && match))
        pattern->at++;
    if (c == '~') {
        check_directive(pattern);
    } else if (c == '{') {
        check_elements(pattern, '}', false, match);
    } else if (c == '[') {
        check_elements(pattern, ']', false, match);
    } else if (c == '#') {
        pattern->at++;
        pattern_expect(pattern, '{');
        check_elements(pattern, '}', true, match);
    } else if (c == '\'' || c == '"' || c == '<') {
        check_quoted(pattern);
    } else if (c >= 'a' && c <= 'z') {
        pattern_bare_atom(pattern);
    } else if (c == '-' || pattern_is_digit(c)) {
        pattern_integer(pattern, &is_float, &text);
        if (is_float && !number_parse_float((const char *)text.at, text.size, &number))
            pattern_fail(pattern, "a finite float before");
    } else if (c != '_' || !match) {
        pattern_fail(pattern, "a term");
    }
}

void pattern_skip_term(struct pattern *pattern) {
    check_term(pattern, true);
}

HM_API int hm_pattern_check(const char *text, bool match, char *why, size_t capacity) {
    struct pattern_trouble before = pattern_trouble;
    struct pattern pattern = {.at = text ? text : "", .whole = text ? text : ""};
    pattern_trouble = (struct pattern_trouble){.is_asked = true};
    check_term(&pattern, match);
    if (!pattern.failed) {
        pattern_skip_space(&pattern);
        if (*pattern.at)
            pattern_fail(&pattern, "the end");
    }
    if (why && capacity)
        snprintf(why, capacity, "%s", pattern_trouble.text);
    pattern_trouble = before;
    return pattern.failed ? HM_EINVAL : HM_OK;
}
