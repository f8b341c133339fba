/* Applies Hermod's readers to two encodings of one term. */
#include <stdlib.h>
#include <string.h>

#include <hermod/hash.h>

#include "ei_fixture.h"

enum { MAX_ARITY = 256, MAX_TEXT_BYTES = 1 << 20, COMPARED_ELEMENTS = 2000 };

struct comparison {
    const char *difference;
    bool has_map;
};

static bool expect(struct comparison *c, const char *reader, bool agrees) {
    if (!agrees)
        c->difference = reader;
    return agrees;
}

static void compare_values(struct comparison *c, hm_term a, hm_term b) {
    static char texts[2][MAX_TEXT_BYTES];
    struct hm_text text;
    int64_t integers[2] = {0};
    uint64_t naturals[2] = {0};
    double floats[2] = {0};
    hm_term tail;
    expect(c, "type", hm_term_type(a) == hm_term_type(b));
    expect(c, "~i", hm_match(a, "~i", &integers[0]) == hm_match(b, "~i", &integers[1]) && integers[0] == integers[1]);
    expect(c, "~u", hm_match(a, "~u", &naturals[0]) == hm_match(b, "~u", &naturals[1]) && naturals[0] == naturals[1]);
    expect(c, "~f", hm_match(a, "~f", &floats[0]) == hm_match(b, "~f", &floats[1]) && floats[0] == floats[1]);
    expect(c, "~a", hm_match(a, "~a", &text) == hm_match(b, "~a", &text));
    expect(c, "~b", hm_match(a, "~b", &text) == hm_match(b, "~b", &text));
    expect(c, "[_, _]", hm_match(a, "[_, _]") == hm_match(b, "[_, _]"));
    expect(c, "[_ | ~t]", hm_match(a, "[_ | ~t]", &tail) == hm_match(b, "[_ | ~t]", &tail));
    bool is_text = hm_get_text(a, texts[0], MAX_TEXT_BYTES, NULL);
    expect(c, "text", is_text == hm_get_text(b, texts[1], MAX_TEXT_BYTES, NULL) && (!is_text || !strcmp(texts[0], texts[1])));
}

static void compare_parts(struct comparison *c, hm_term a, hm_term b);

static void compare_lists(struct comparison *c, hm_term a, hm_term b) {
    struct hm_list lists[2];
    hm_term x, y;
    if (!expect(c, "length", hm_list_length(a) == hm_list_length(b)) || !hm_list_begin(a, &lists[0]) || !hm_list_begin(b, &lists[1]))
        return;
    for (int i = 0; hm_list_next(&lists[0], &x) && hm_list_next(&lists[1], &y); i++)
        if (i < COMPARED_ELEMENTS)
            compare_parts(c, x, y);
    bool is_proper = hm_list_end(&lists[0], &x);
    if (expect(c, "tail", is_proper == hm_list_end(&lists[1], &y)) && !is_proper)
        compare_parts(c, x, y);
}

static void compare_maps(struct comparison *c, hm_term a, hm_term b) {
    struct hm_map map;
    if (!hm_map_begin(a, &map))
        return;
    c->has_map = true;
    for (hm_term key, x, y; hm_map_next(&map, &key, &x);)
        if (expect(c, "key", hm_map_get(b, key, &y)))
            compare_parts(c, x, y);
}

static void compare_tuples(struct comparison *c, hm_term a, hm_term b) {
    hm_term xs[MAX_ARITY], ys[MAX_ARITY];
    long arity = hm_tuple_arity(a);
    if (arity < 0 || !expect(c, "elements", arity <= MAX_ARITY && hm_tuple_elements(a, arity, xs) && hm_tuple_elements(b, arity, ys)))
        return;
    for (long i = 0; i < arity; i++)
        compare_parts(c, xs[i], ys[i]);
}

static void compare_parts(struct comparison *c, hm_term a, hm_term b) {
    compare_values(c, a, b);
    compare_lists(c, a, b);
    compare_maps(c, a, b);
    compare_tuples(c, a, b);
}

/* A map is printed in the order of its encoding, so only the text's length has to agree. */
static void compare_printed(struct comparison *c, hm_term a, hm_term b, enum hm_syntax syntax) {
    char *x = NULL, *y = NULL;
    bool are_printed = hm_term_print(a, syntax, 0, &x) == HM_OK && hm_term_print(b, syntax, 0, &y) == HM_OK;
    expect(c, "print", are_printed && (c->has_map ? strlen(x) == strlen(y) : !strcmp(x, y)));
    free(x);
    free(y);
}

const char *readers_find_difference(hm_term a, hm_term b) {
    struct comparison c = {0};
    compare_parts(&c, a, b);
    compare_printed(&c, a, b, HM_SYNTAX_ERLANG);
    compare_printed(&c, a, b, HM_SYNTAX_ELIXIR);
    compare_printed(&c, a, b, HM_SYNTAX_JSON);
    expect(&c, "is_json", hm_is_json(a) == hm_is_json(b));
    expect(&c, "hash", hm_term_hash(a) == hm_term_hash(b) && hm_secret_hash_term(a) == hm_secret_hash_term(b));
    expect(&c, "equal", hm_term_equal(a, b) && hm_term_equal(b, a));
    expect(&c, "compare", hm_term_compare(a, b) == 0 && hm_term_compare(b, a) == 0);
    return c.difference;
}
