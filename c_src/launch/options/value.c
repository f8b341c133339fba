#include "launch/options/value.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/error.h>

#include "base/error.h"
#include "base/line_reader.h"
#include "base/platform.h"

static char *skip_whitespace(char *text) {
    size_t size;
    for (enum character_kind kind; (kind = line_classify(text, &size)) == CHARACTER_BLANK || kind == CHARACTER_INVISIBLE;)
        text += size;
    return text;
}

char *value_comment(char *text) {
    size_t size;
    bool may_begin = true;
    for (char *at = text; *at; at += size) {
        if (*at == '#' && may_begin)
            return at;
        enum character_kind kind = line_classify(at, &size);
        may_begin = kind == CHARACTER_BLANK || kind == CHARACTER_INVISIBLE;
    }
    return NULL;
}

/* Whether one end of the text has a quote that the other end lacks. */
static bool is_half_quoted(const char *text) {
    size_t size, first, singles = 0, doubles = 0;
    enum character_kind begin = line_classify(text, &first), last = CHARACTER_OTHER;
    for (const char *at = text; *at; at += size) {
        last = line_classify(at, &size);
        singles += last == CHARACTER_SINGLE_QUOTE;
        doubles += last == CHARACTER_DOUBLE_QUOTE;
    }
    return begin == CHARACTER_SINGLE_QUOTE || begin == CHARACTER_DOUBLE_QUOTE || (last == CHARACTER_SINGLE_QUOTE && singles % 2) ||
           (last == CHARACTER_DOUBLE_QUOTE && doubles % 2);
}

/* Returns the text inside quotes that enclose the whole value, ignoring a comment after them. Returns NULL if there are no such quotes. */
static char *quoted_value(char *text) {
    char *inside, *after;
    if (!line_unquote(text, &inside, &after))
        return NULL;
    after = skip_whitespace(after);
    return *after && *after != '#' ? NULL : inside;
}

int value_read(const struct option *option, char *text, char **value, const char *label, char *why, size_t capacity) {
    char strange[80];
    char *begin = skip_whitespace(text);
    size_t size = strlen(begin);
    char *copy = strdup(begin);
    if (!copy)
        return complain(HM_ENOMEM, why, capacity, "out of memory");
    const char *quoted = quoted_value(copy);
    *value = begin;
    if (quoted)
        strcpy(begin, quoted);
    platform_wipe(copy, size);
    free(copy);
    if (quoted)
        return HM_OK;
    char *comment = value_comment(begin);
    if (comment)
        *comment = '\0';
    *value = line_trim(begin);
    if (option->secret)
        return HM_OK;
    if (is_half_quoted(*value))
        return complain(HM_EINVAL, why, capacity, "%s: quotes can only stand around the whole value, which needs none: %s", label, *value);
    if (option->kind != KIND_FILE && line_find_strange(*value, strange, sizeof strange))
        return complain(HM_EINVAL, why, capacity, "%s: there is %s in \"%s\"; if it is meant, put quotes around the value", label, strange, *value);
    return HM_OK;
}

char *value_unquoted(char *text) {
    char *inside, *after;
    char *copy = strdup(text);
    if (copy && line_unquote(copy, &inside, &after) && !*after)
        strcpy(text, inside);
    free(copy);
    return text;
}
