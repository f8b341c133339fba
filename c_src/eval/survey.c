#include "eval/survey.h"

#include "etf/view.h"
#include "eval/machine.h"
#include "eval/map.h"
#include "eval/measure.h"
#include "eval/pure.h"
#include "eval/terms.h"

/* Distinct atoms are counted by the bits that their hashes set: n atoms set about BITS * (1 - e^(-n / BITS)) of them. */
enum { ATOM_BITS = 2 * SURVEY_ATOMS, ATOM_BITS_LIMIT = ATOM_BITS / 5 * 2 };
enum { STRUCTS_COMPARED = 64 }; /* a longer list may name a module twice */

struct walk {
    struct heap *heap;
    value structs;
    size_t bits_set;
    uint8_t bits[ATOM_BITS / 8];
};

static void count_atom(struct walk *walk, struct bytes text) {
    uint32_t hash = 2166136261U; /* FNV-1a */
    for (size_t i = 0; i < text.size; i++)
        hash = (hash ^ text.at[i]) * 16777619U;
    uint32_t bit = (hash ^ hash >> 16U) % ATOM_BITS;
    uint8_t mask = (uint8_t)(1U << bit % 8);
    walk->bits_set += !(walk->bits[bit / 8] & mask);
    walk->bits[bit / 8] |= mask;
}

static void note_field(struct walk *walk, value key, value module) {
    if (!value_is_atom(module) || !value_is_atom_text(walk->heap, key, "__struct__"))
        return;
    struct bytes name = value_atom_text(walk->heap, module);
    value known = walk->structs;
    for (int i = 0; i < STRUCTS_COMPARED && value_is_cons(known); i++, known = value_tail(known))
        if (bytes_equal(name, value_atom_text(walk->heap, value_head(known))))
            return;
    if (!pure_has_module(name))
        walk->structs = heap_cons(walk->heap, module, walk->structs);
}

static void walk_term(struct walk *walk, value term, unsigned depth);

static void walk_closure(struct walk *walk, value fun, unsigned depth) {
    for (value binding = value_words(fun)[FUN_ENV]; value_is(binding, KIND_ENV); binding = value_words(binding)[2])
        if (terms_is_captured(walk->heap, fun, binding))
            walk_term(walk, value_words(binding)[1], depth);
    walk_term(walk, value_words(fun)[FUN_CLAUSES], depth);
}

static void walk_compiled_fun(struct walk *walk, value term, unsigned depth) {
    struct fun fun;
    if (!view_fun(value_ext(term).bytes, &fun))
        return;
    const uint8_t *at = fun.free_variables;
    for (uint32_t i = 0; i < fun.free_count; i++) {
        const uint8_t *next = view_skip(at);
        walk_term(walk, terms_read(walk->heap, (hm_term){at, (size_t)(next - at)}), depth);
        at = next;
    }
}

static void walk_elements(struct walk *walk, value term, unsigned depth) {
    const value *words = value_words(term);
    if (form_is(term, A(map_field_assoc), 4)) /* the code of a fun makes a struct */
        note_field(walk, form_part(words[2], 2), form_part(words[3], 2));
    for (size_t i = 0; i < value_size(term); i++)
        walk_term(walk, words[i], depth);
}

static void walk_map(struct walk *walk, value map, unsigned depth) {
    struct map_walk pairs = {.map = map};
    for (const value *pair; (pair = map_next(&pairs));) {
        note_field(walk, pair[0], pair[1]);
        walk_term(walk, pair[0], depth);
        walk_term(walk, pair[1], depth);
    }
}

/* A term that is nested deeper than VALUE_DEPTH cannot be sent. */
static void walk_term(struct walk *walk, value term, unsigned depth) {
    if (depth > VALUE_DEPTH)
        return;
    for (; value_is_cons(term); term = value_tail(term))
        walk_term(walk, value_head(term), depth + 1);
    if (value_is(term, KIND_ATOM))
        count_atom(walk, value_bytes(term));
    else if (value_is_map(term))
        walk_map(walk, term, depth + 1);
    else if (value_is_tuple(term) || value_is(term, KIND_EXPORT))
        walk_elements(walk, term, depth + 1);
    else if (value_is(term, KIND_FUN))
        walk_closure(walk, term, depth + 1);
    else if (value_is_fun(term))
        walk_compiled_fun(walk, term, depth + 1);
}

struct survey survey_term(struct heap *heap, value term) {
    struct walk walk = {.heap = heap, .structs = VALUE_NIL};
    if (measure_for_build(heap, term) == MEASURE_FITS) /* otherwise it cannot be sent */
        walk_term(&walk, term, 0);
    return (struct survey){.structs = walk.structs, .too_many_atoms = walk.bits_set > ATOM_BITS_LIMIT};
}
