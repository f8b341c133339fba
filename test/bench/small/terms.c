/* Does the same work on a term with Hermod and with ei. Callgrind dumps a count for each, labelled with the row's limit and name. */
#include <ei.h>
#include <stdlib.h>
#include <string.h>
#include <valgrind/callgrind.h>

#include <hermod/term.h>

/* The first run fills the caches and the buffers. */
#define COUNT(label, ...) do { __VA_ARGS__; CALLGRIND_ZERO_STATS; __VA_ARGS__; CALLGRIND_DUMP_STATS_AT(label); } while (0)

enum { VALUE_BYTES = 200000, ELEMENTS = 1000, DEPTH = 200, KEYWORDS = 10 };

static const char *const KEYS[KEYWORDS] = {"width", "height", "quality", "format", "strip", "rotate", "crop", "scale", "gamma", "timeout"};
static char text[VALUE_BYTES + 1], room[sizeof text];
static hm_build *build;
static ei_x_buff buffer;

static void require(bool condition) {
    if (!condition)
        abort();
}

static void reset(void) {
    hm_build_reset(build);
    buffer.index = 0;
}

static void build_charlist(void) {
    reset();
    hm_put_charlist(build, text);
    require(hm_build_term(build).size);
}

static void count_charlists(void) {
    text[60000] = '\0';
    COUNT("3.0 build a charlist of 60 000 characters", build_charlist());
    COUNT("ei", buffer.index = 0, ei_x_encode_string(&buffer, text));
    COUNT("3.0 read a charlist of 60 000 characters", require(hm_get_text(hm_build_term(build), room, sizeof room, NULL)));
    COUNT("ei", require(ei_decode_string(buffer.buff, &(int){0}, room) == 0));
    text[60000] = 'a';
    COUNT("3.0 build a charlist of 200 000 characters", build_charlist());
    COUNT("ei", buffer.index = 0, ei_x_encode_string(&buffer, text));
    COUNT("3.0 read a charlist of 200 000 characters", require(hm_get_text(hm_build_term(build), room, sizeof room, NULL)));
    COUNT("ei", require(ei_decode_string(buffer.buff, &(int){0}, room) == 0));
}

static void build_map(void) {
    reset();
    hm_put_map(build, 2);
    hm_put_atom(build, "image");
    hm_put_binary(build, text, VALUE_BYTES);
    hm_put_atom(build, "width");
    hm_put_int64(build, 640);
    require(hm_build_term(build).size);
}

static void encode_map(void) {
    buffer.index = 0;
    ei_x_encode_map_header(&buffer, 2);
    ei_x_encode_atom(&buffer, "image");
    ei_x_encode_binary(&buffer, text, VALUE_BYTES);
    ei_x_encode_atom(&buffer, "width");
    ei_x_encode_long(&buffer, 640);
}

static void put_keywords(int count) {
    reset();
    hm_put_list(build, (size_t)count);
    for (int i = 0; i < count; i++)
        hm_put_format(build, "{~a, ~i}", KEYS[i % KEYWORDS], 1000 + i);
    hm_put_nil(build);
}

static void get_keywords(hm_term list) {
    hm_term value;
    int64_t number;
    for (int i = 0; i < KEYWORDS; i++)
        require(hm_keyword_get(list, KEYS[i], &value) && hm_get_int64(value, &number));
}

/* One pass, which compares each key with the known ones. */
static void decode_keywords(hm_term list, int known) {
    const char *bytes = (const char *)list.bytes;
    char key[MAXATOMLEN];
    int at = 0, count, arity;
    long number;
    ei_decode_list_header(bytes, &at, &count);
    while (count--) {
        require(!ei_decode_tuple_header(bytes, &at, &arity) && !ei_decode_atom(bytes, &at, key) && !ei_decode_long(bytes, &at, &number));
        for (int i = 0; i < known && strcmp(key, KEYS[i]) != 0; i++)
            continue;
    }
}

static void match_elements(hm_term term) {
    struct hm_list list;
    hm_term element, key;
    int64_t number;
    for (hm_list_begin(term, &list); hm_list_next(&list, &element);)
        require(hm_match(element, "{~t, ~i}", &key, &number));
}

static void get_bytes(hm_term term) {
    struct hm_list list;
    hm_term element;
    int64_t number;
    for (hm_list_begin(term, &list); hm_list_next(&list, &element);)
        require(hm_get_int64(element, &number));
}

static void decode_bytes(hm_term term) {
    volatile long number = 0;
    require(ei_decode_string((const char *)term.bytes, &(int){0}, room) == 0);
    for (int i = 0; i < ELEMENTS; i++)
        number += room[i];
}

/* The tree is {Left, Number}, or a number. */
static void get_tree(hm_term term) {
    hm_term parts[2];
    int64_t number;
    for (; hm_tuple_elements(term, 2, parts); term = parts[0])
        require(hm_get_int64(parts[1], &number));
}

static void decode_tree(hm_term term) {
    int at = 0, arity, depth = 0;
    long number;
    while (ei_decode_tuple_header((const char *)term.bytes, &at, &arity) == 0)
        depth++;
    while (depth-- >= 0)
        require(ei_decode_long((const char *)term.bytes, &at, &number) == 0);
}

static void count_lists(void) {
    put_keywords(KEYWORDS);
    COUNT("2.2 read ten keywords", get_keywords(hm_build_term(build)));
    COUNT("ei", decode_keywords(hm_build_term(build), KEYWORDS));
    put_keywords(ELEMENTS);
    COUNT("2.0 hm_match for each of 1000 pairs", match_elements(hm_build_term(build)));
    COUNT("ei", decode_keywords(hm_build_term(build), 0));
    text[ELEMENTS] = '\0';
    build_charlist();
    COUNT("7.0 iterate over a list of 1000 bytes", get_bytes(hm_build_term(build)));
    COUNT("ei", decode_bytes(hm_build_term(build)));
}

static void count_tree(void) {
    reset();
    for (int i = 0; i < DEPTH; i++)
        hm_put_tuple(build, 2);
    for (int i = 0; i <= DEPTH; i++)
        hm_put_int64(build, i);
    COUNT("70.0 read a tree that is 200 levels deep on the left", get_tree(hm_build_term(build)));
    COUNT("ei", decode_tree(hm_build_term(build)));
}

int main(void) {
    build = hm_build_new();
    ei_x_new(&buffer);
    memset(text, 'a', VALUE_BYTES);
    count_charlists();
    COUNT("1.2 build a map with a value of 200 KB", build_map());
    COUNT("ei", encode_map());
    count_lists();
    count_tree();
    return 0;
}
