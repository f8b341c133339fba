#include "channels/phoenix/params.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

/* Of b[c][d]=2 the name is "b\0c\0d": sorted as bytes, all that belongs to a map stands together, behind a plain value of the same name. */
struct param {
    struct hm_text name, value;
};

/* ---- text ---- */

static int digit(char letter) {
    return letter >= '0' && letter <= '9'   ? letter - '0'
           : letter >= 'a' && letter <= 'f' ? letter - 'a' + 10
           : letter >= 'A' && letter <= 'F' ? letter - 'A' + 10
                                            : -1;
}

/* Puts it at *room, and leaves the place behind it there. */
static struct hm_text decode(struct hm_text coded, char **room) {
    char *start = *room, *to = start;
    for (size_t i = 0; i < coded.size; i++) {
        const char *at = coded.at + i;
        bool is_code = *at == '%' && coded.size - i > 2 && digit(at[1]) >= 0 && digit(at[2]) >= 0;
        *to++ = is_code ? (char)(digit(at[1]) << 4 | digit(at[2])) : *at == '+' ? ' ' : *at;
        i += is_code ? 2 : 0;
    }
    *room = to;
    return (struct hm_text){start, (size_t)(to - start)};
}

/* b[c][d] becomes b\0c\0d, which is no longer. A \0 that was there becomes a blank. The new size. */
static size_t split(char *name, size_t size) {
    for (char *zero = name; size && (zero = memchr(zero, '\0', (size_t)(name + size - zero)));)
        *zero = ' ';
    char *to = size ? memchr(name, '[', size) : NULL;
    if (!to || to == name || name[size - 1] != ']')
        return size;
    const char *from = to + 1, *end = name + size - 1;
    unsigned levels = 2; /* the map of all, and the first one in it */
    for (*to++ = '\0'; from < end; from++) {
        bool next = levels < PARAMS_LEVELS && end - from > 1 && from[0] == ']' && from[1] == '[';
        *to++ = next ? '\0' : *from;
        levels += next;
        from += next;
    }
    return (size_t)(to - name);
}

static struct hm_text cut(struct hm_text *rest, char separator) {
    const char *end = rest->size ? memchr(rest->at, separator, rest->size) : NULL;
    struct hm_text part = {rest->at, end ? (size_t)(end - rest->at) : rest->size};
    size_t gone = part.size + (end ? 1 : 0);
    *rest = (struct hm_text){rest->at + gone, rest->size - gone};
    return part;
}

/* ---- in order ---- */

static size_t read_all(struct hm_text query, char *room, struct param *params) {
    size_t count = 0;
    while (query.size) {
        struct hm_text value = cut(&query, '&');
        if (!value.size)
            continue;
        struct hm_text name = cut(&value, '=');
        char *start = room;
        name = decode(name, &room);
        name.size = split(start, name.size);
        params[count++] = (struct param){name, decode(value, &room)};
    }
    return count;
}

/* Of the same name, the one that came first is first. */
static int compare(const void *a, const void *b) {
    const struct param *one = a, *other = b;
    size_t size = one->name.size < other->name.size ? one->name.size : other->name.size;
    int order = size ? memcmp(one->name.at, other->name.at, size) : 0;
    if (!order)
        order = (one->name.size > other->name.size) - (one->name.size < other->name.size);
    return order ? order : (one->name.at > other->name.at) - (one->name.at < other->name.at);
}

/* ---- as a map ---- */

/* What stands between the start and the next \0. */
static struct hm_text key_of(const struct param *param, size_t start) {
    struct hm_text rest = {param->name.at + start, param->name.size - start};
    return cut(&rest, '\0');
}

static bool is_map(const struct param *param, size_t start) {
    return start + key_of(param, start).size < param->name.size;
}

/* How many of them have the first one's key. */
static size_t count_same(const struct param *params, size_t count, size_t start) {
    struct hm_text key = key_of(params, start);
    size_t same = 1;
    while (same < count) {
        struct hm_text other = key_of(&params[same], start);
        if (!bytes_equal(bytes_of(key.at, key.size), bytes_of(other.at, other.size)))
            break;
        same++;
    }
    return same;
}

/* All names are equal up to start. Where there are a value and a map of one name, the map counts; of several values the last one. */
static void put_map(const struct param *params, size_t count, size_t start, hm_build *build) {
    uint32_t keys = 0;
    for (size_t i = 0; i < count; i += count_same(params + i, count - i, start))
        keys++;
    hm_put_map(build, keys);
    while (count) {
        struct hm_text key = key_of(params, start);
        size_t same = count_same(params, count, start), plain = 0;
        hm_put_binary(build, key.at, key.size);
        while (plain < same && !is_map(&params[plain], start))
            plain++;
        if (plain < same)
            put_map(params + plain, same - plain, start + key.size + 1, build);
        else
            hm_put_binary(build, params[same - 1].value.at, params[same - 1].value.size);
        params += same;
        count -= same;
    }
}

int params_read(struct hm_text query, hm_build *build) {
    char *room = malloc(query.size + 1);
    struct param *params = calloc(query.size / 2 + 1, sizeof *params);
    if (room && params) {
        size_t count = read_all(query, room, params);
        qsort(params, count, sizeof *params, compare);
        put_map(params, count, 0, build);
    }
    int error = room && params ? hm_build_error(build) : HM_ENOMEM;
    free(params);
    free(room);
    return error;
}
