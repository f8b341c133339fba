#include "launch/options/value.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <hermod/error.h>

#include "base/error.h"
#include "base/platform.h"
#include "base/written.h"

static char *skip_whitespace(char *text) {
    size_t size;
    for (enum written_kind kind; (kind = written_look(text, &size)) == WRITTEN_BLANK || kind == WRITTEN_UNSEEN;)
        text += size;
    return text;
}

char *value_comment(char *text) {
    size_t size;
    bool may_begin = true;
    for (char *at = text; *at; at += size) {
        if (*at == '#' && may_begin)
            return at;
        enum written_kind kind = written_look(at, &size);
        may_begin = kind == WRITTEN_BLANK || kind == WRITTEN_UNSEEN;
    }
    return NULL;
}

/* Whether one end of the text has a quote that the other end lacks. */
static bool is_half_quoted(const char *text) {
    size_t size, first, singles = 0, doubles = 0;
    enum written_kind begin = written_look(text, &first), last = WRITTEN_OTHER;
    for (const char *at = text; *at; at += size) {
        last = written_look(at, &size);
        singles += last == WRITTEN_SINGLE;
        doubles += last == WRITTEN_DOUBLE;
    }
    return begin == WRITTEN_SINGLE || begin == WRITTEN_DOUBLE || (last == WRITTEN_SINGLE && singles % 2) || (last == WRITTEN_DOUBLE && doubles % 2);
}

/* Returns the text inside quotes that enclose the whole value, ignoring a comment after them. Returns NULL if there are no such quotes. */
static char *quoted_value(char *text) {
    char *inside, *after;
    if (!written_quoted(text, &inside, &after))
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
    *value = written_trim(begin);
    if (option->secret)
        return HM_OK;
    if (is_half_quoted(*value))
        return complain(HM_EINVAL, why, capacity, "%s: quotes can only stand around the whole value, which needs none: %s", label, *value);
    if (option->kind != KIND_FILE && written_strange(*value, strange, sizeof strange))
        return complain(HM_EINVAL, why, capacity, "%s: there is %s in \"%s\"; if it is meant, put quotes around the value", label, strange, *value);
    return HM_OK;
}

char *value_unquoted(char *text) {
    char *inside, *after;
    char *copy = strdup(text);
    if (copy && written_quoted(copy, &inside, &after) && !*after)
        strcpy(text, inside);
    free(copy);
    return text;
}
