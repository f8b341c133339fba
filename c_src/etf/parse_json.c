#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/json_value.h"
#include "etf/build.h"
#include "etf/json.h"
#include "etf/number.h"

/* ---- before jansson ---- */

/*
 * jansson refuses a whole text if it has an integer beyond 64 bits, a lone surrogate, or a key with U+0000. JavaScript writes all of these: 1e20 as
 * 100000000000000000000, and "\ud83d" when it has cut an emoji in two. So jansson gets a copy of the same length, with these changes:
 *
 * - An integer of 19 or more digits, which could be too large, becomes ASIDE plus its offset in the text. That number also has 19 digits, so no
 *   remaining integer can be mistaken for a replaced one.
 * - A lone surrogate becomes U+FFFD.
 * - U+0000 in a key becomes U+FFFF, which is a noncharacter. A text that has both in its keys is refused.
 */
enum { ASIDE_DIGITS = 19 };
static const int64_t ASIDE = 9000000000000000000;
static const char ZERO_SUBSTITUTE[] = "\xef\xbf\xbf"; /* U+FFFF */

struct source {
    struct bytes json;
    uint8_t *copy; /* NULL if no change was needed */
    bool has_zero, has_substitute; /* whether a key has U+0000, or U+FFFF */
    bool trusted;
    hm_build *build;
    int error;
};

static bool is_in_number(uint8_t c) {
    return (c >= '0' && c <= '9') || c == '-' || c == '+' || c == '.' || c == 'e' || c == 'E';
}

static bool is_blank(uint8_t c) {
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

/* Returns the size of the token at `at`: a string with its quotes, a number, or one other byte. jansson refuses invalid JSON later. */
static size_t token_size(struct bytes json, size_t at) {
    size_t end = at + 1;
    if (json.at[at] == '"') {
        while (end < json.size && json.at[end] != '"')
            end += json.at[end] == '\\' ? 2 : 1;
        end++;
    } else if (is_in_number(json.at[at])) {
        while (end < json.size && is_in_number(json.at[end]))
            end++;
    }
    return (end < json.size ? end : json.size) - at;
}

/* Returns the position in the copy that corresponds to `at' in the text, or NULL if allocation fails. */
static uint8_t *copy_of(struct source *source, const uint8_t *at) {
    if (!source->copy && !source->error) {
        source->copy = malloc(source->json.size);
        if (source->copy)
            memcpy(source->copy, source->json.at, source->json.size);
        else
            source->error = HM_ENOMEM;
    }
    return source->copy ? source->copy + (at - source->json.at) : NULL;
}

static void differ(struct source *source, const uint8_t *at, const char *text) {
    uint8_t *copy = copy_of(source, at);
    if (copy)
        memcpy(copy, text, strlen(text));
}

/* Integers with a leading 0 are invalid JSON, and are left for jansson to refuse. */
static bool is_long_integer(struct bytes token) {
    size_t sign = token.at[0] == '-';
    if (token.size < sign + ASIDE_DIGITS || token.at[sign] == '0')
        return false;
    for (size_t i = sign; i < token.size; i++)
        if (token.at[i] < '0' || token.at[i] > '9')
            return false;
    return true;
}

static void set_aside(struct source *source, struct bytes integer) {
    char place[ASIDE_DIGITS + 1];
    uint8_t *copy = copy_of(source, integer.at);
    if (!copy)
        return;
    snprintf(place, sizeof place, "%" PRId64, ASIDE + (int64_t)(integer.at - source->json.at));
    memset(copy, ' ', integer.size);
    memcpy(copy, place, ASIDE_DIGITS);
}

/* Returns the value of the \uXXXX escape at `at', or -1 if there is none. */
static long unit_at(const uint8_t *at, const uint8_t *end) {
    char digits[5] = "";
    if (end - at < 6 || at[0] != '\\' || at[1] != 'u')
        return -1;
    memcpy(digits, at + 2, 4);
    return strspn(digits, "0123456789abcdefABCDEF") == 4 ? strtol(digits, NULL, 16) : -1;
}

static void mend_text(struct source *source, struct bytes token, bool is_key) {
    const uint8_t *end = token.at + token.size;
    const uint8_t *at = memchr(token.at, '\\', token.size);
    source->has_substitute |= is_key && memmem(token.at, token.size, ZERO_SUBSTITUTE, strlen(ZERO_SUBSTITUTE));
    while (at && at < end) {
        long unit = unit_at(at, end);
        bool is_pair = unit >= 0xd800 && unit < 0xdc00 && unit_at(at + 6, end) >= 0xdc00 && unit_at(at + 6, end) < 0xe000;
        if (unit >= 0xd800 && unit < 0xe000 && !is_pair)
            differ(source, at + 2, "fffd");
        if (unit == 0 && is_key)
            differ(source, at + 2, "ffff");
        source->has_zero |= unit == 0 && is_key;
        source->has_substitute |= unit == 0xffff && is_key;
        at += is_pair ? 12 : unit >= 0 ? 6 : 2;
        at = at < end ? memchr(at, '\\', (size_t)(end - at)) : NULL;
    }
}

static bool is_key(struct bytes json, size_t behind) {
    while (behind < json.size && is_blank(json.at[behind]))
        behind++;
    return behind < json.size && json.at[behind] == ':';
}

static int fail(int error, const char *text, char *why, size_t capacity) {
    snprintf(why, capacity, "%s", text);
    return error;
}

/* Checks the limits before any value is allocated. Commas inside strings do not count. */
static int prepare(struct source *source, char *why, size_t capacity) {
    struct bytes json = source->json, token;
    size_t digits_max = source->trusted ? NUMBER_DECIMAL_DIGITS : JSON_DIGITS;
    size_t values = 1;
    int depth = 0;
    for (size_t at = 0; at < json.size && !source->error; at += token.size) {
        token = bytes_of(json.at + at, token_size(json, at));
        uint8_t c = *token.at;
        depth += (c == '[' || c == '{') - (c == ']' || c == '}');
        values += c == '[' || c == '{' || c == ',' || c == ':';
        if (depth > JSON_DEPTH)
            return fail(HM_ELIMIT, "nested too deep", why, capacity);
        if (values > JSON_VALUES && !source->trusted)
            return fail(HM_ELIMIT, "too many values", why, capacity);
        if (c == '"') {
            mend_text(source, token, is_key(json, at + token.size));
        } else if (is_long_integer(token)) {
            if (token.size > digits_max)
                return fail(HM_ELIMIT, "an integer of too many digits", why, capacity);
            set_aside(source, token);
        }
    }
    if (source->has_zero && source->has_substitute)
        return fail(HM_ESYNTAX, "keys with both U+0000 and U+FFFF", why, capacity);
    return source->error ? fail(source->error, hm_strerror(source->error), why, capacity) : HM_OK;
}

/* ---- after jansson ---- */

static void put_integer(struct source *source, int64_t integer) {
    char why[64];
    if (integer < ASIDE) {
        hm_put_int64(source->build, integer);
        return;
    }
    size_t at = (size_t)(integer - ASIDE), size = token_size(source->json, at);
    char *digits = malloc(size + 1); /* not strndup: AddressSanitizer requires its argument to be NUL-terminated */
    int error = digits ? HM_OK : HM_ENOMEM;
    if (digits) {
        memcpy(digits, source->json.at + at, size);
        digits[size] = '\0';
        error = hm_term_parse(digits, HM_SYNTAX_ERLANG, source->build, why, sizeof why);
    }
    if (error)
        source->error = error;
    free(digits);
}

static void put_key(struct source *source, const char *name) {
    const char *found = source->has_zero ? strstr(name, ZERO_SUBSTITUTE) : NULL;
    if (!found) {
        hm_put_text(source->build, name);
        return;
    }
    struct writer key;
    writer_init(&key, SIZE_MAX / 2);
    for (; found; name = found + strlen(ZERO_SUBSTITUTE), found = strstr(name, ZERO_SUBSTITUTE)) {
        writer_put(&key, name, (size_t)(found - name));
        writer_u8(&key, 0);
    }
    writer_put(&key, name, strlen(name));
    if (key.error)
        source->error = key.error;
    else
        hm_put_binary(source->build, key.at, key.size);
    writer_fini(&key);
}

static void put_value(struct source *source, const struct json_value *value);

static void put_list(struct source *source, const struct json_value *list) {
    size_t count = json_value_count(list);
    hm_put_list(source->build, (uint32_t)count);
    for (size_t i = 0; i < count; i++)
        put_value(source, json_value_element(list, i));
    hm_put_nil(source->build);
}

static void put_map(struct source *source, struct json_members *members) {
    const struct json_value *value;
    const char *name;
    hm_put_map(source->build, (uint32_t)members->count);
    while (json_members_next(members, &name, &value)) {
        put_key(source, name);
        put_value(source, value);
    }
}

static void put_value(struct source *source, const struct json_value *value) {
    struct json_members members;
    struct bytes text;
    int64_t integer;
    double real;
    if (json_value_text(value, &text))
        hm_put_binary(source->build, text.at, text.size);
    else if (json_value_integer(value, &integer))
        put_integer(source, integer);
    else if (json_value_real(value, &real))
        hm_put_double(source->build, real);
    else if (json_members_begin(value, &members))
        put_map(source, &members);
    else if (json_value_is_list(value))
        put_list(source, value);
    else if (json_value_is_none(value))
        hm_put_atom(source->build, "nil");
    else
        hm_put_bool(source->build, json_value_is_true(value));
}

static int convert(struct source *source, char *why, size_t capacity) {
    struct json_value *root = NULL;
    int error = prepare(source, why, capacity);
    if (!error)
        error = json_value_read_any(source->copy ? bytes_of(source->copy, source->json.size) : source->json, &root, why, capacity);
    if (!error) {
        put_value(source, root);
        error = source->error ? source->error : build_sticky_error(source->build);
        if (error)
            fail(error, hm_strerror(error), why, capacity);
    }
    json_value_free(root);
    free(source->copy);
    return error;
}

int json_to_term(struct bytes json, hm_build *build, char *why, size_t capacity) {
    return convert(&(struct source){.json = json, .build = build}, why, capacity);
}

int json_parse(struct bytes json, hm_build *build, char *why, size_t capacity) {
    return convert(&(struct source){.json = json, .build = build, .trusted = true}, why, capacity);
}

/* ---- elements ---- */

static struct bytes trim(struct bytes json) {
    while (json.size && is_blank(*json.at))
        json = bytes_of(json.at + 1, json.size - 1);
    while (json.size && is_blank(json.at[json.size - 1]))
        json.size--;
    return json;
}

long json_elements(struct bytes json, struct bytes elements[], size_t most) {
    json = trim(json);
    if (json.size < 2 || json.at[0] != '[' || json.at[json.size - 1] != ']')
        return -1;
    size_t count = 0, start = 1;
    int depth = 0;
    for (size_t at = 0; at < json.size; at += token_size(json, at)) {
        uint8_t c = json.at[at];
        depth += (c == '[' || c == '{') - (c == ']' || c == '}');
        bool is_end = depth == 0;
        if (!is_end && !(depth == 1 && c == ','))
            continue;
        if (is_end && at + 1 < json.size)
            return -1;
        struct bytes element = trim(bytes_of(json.at + start, at - start));
        start = at + 1;
        if (is_end && !count && !element.size)
            return 0;
        if (count < most)
            elements[count] = element;
        count++;
    }
    return depth ? -1 : (long)count;
}
