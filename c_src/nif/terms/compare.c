/* The types of terms, and their order (reference manual, "Term Comparisons"). */
#include "nif/terms/private.h"

enum rank {
    RANK_NUMBER,
    RANK_ATOM,
    RANK_REFERENCE,
    RANK_FUN,
    RANK_PORT,
    RANK_PID,
    RANK_TUPLE,
    RANK_RECORD,
    RANK_MAP,
    RANK_NIL,
    RANK_CELL,
    RANK_BITSTRING,
    RANK_NO_TERM,
};

static enum rank rank_of(ERL_NIF_TERM term) {
    static const uint8_t of_kind[] = {
        [BOX_TUPLE] = RANK_TUPLE,        [BOX_RECORD] = RANK_RECORD,       [BOX_CLOSURE] = RANK_FUN, [BOX_EXPORT] = RANK_FUN,
        [BOX_MAP] = RANK_MAP,            [BOX_FLOAT] = RANK_NUMBER,        [BOX_BIG] = RANK_NUMBER,  [BOX_BITSTRING] = RANK_BITSTRING,
        [BOX_RESOURCE] = RANK_REFERENCE, [BOX_REFERENCE] = RANK_REFERENCE, [BOX_PORT] = RANK_PORT,   [BOX_PID] = RANK_PID,
        [BOX_NONE] = RANK_NO_TERM,
    };
    switch (tag_of(term)) {
    case TAG_BOX: return of_kind[kind_of(term)];
    case TAG_CELL: return RANK_CELL;
    case TAG_SMALL: return RANK_NUMBER;
    case TAG_ATOM: return RANK_ATOM;
    case TAG_LOCAL_PID: return RANK_PID;
    case TAG_LOCAL_PORT: return RANK_PORT;
    default: return term == TERM_NIL ? RANK_NIL : RANK_NO_TERM;
    }
}

ErlNifTermType enif_term_type(ErlNifEnv *env, ERL_NIF_TERM term) {
    switch (rank_of(term)) {
    case RANK_NUMBER: return kind_of(term) == BOX_FLOAT ? ERL_NIF_TERM_TYPE_FLOAT : ERL_NIF_TERM_TYPE_INTEGER;
    case RANK_ATOM: return ERL_NIF_TERM_TYPE_ATOM;
    case RANK_REFERENCE: return ERL_NIF_TERM_TYPE_REFERENCE;
    case RANK_FUN: return ERL_NIF_TERM_TYPE_FUN;
    case RANK_PORT: return ERL_NIF_TERM_TYPE_PORT;
    case RANK_PID: return ERL_NIF_TERM_TYPE_PID;
    case RANK_TUPLE: return ERL_NIF_TERM_TYPE_TUPLE;
    case RANK_MAP: return ERL_NIF_TERM_TYPE_MAP;
    case RANK_NIL:
    case RANK_CELL: return ERL_NIF_TERM_TYPE_LIST;
    case RANK_BITSTRING: return ERL_NIF_TERM_TYPE_BITSTRING;
    default: return ERL_NIF_TERM_TYPE_NONE; /* also a native record, for which the ABI has no type */
    }
}

int enif_is_number(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_NUMBER; }
int enif_is_atom(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_ATOM; }
int enif_is_ref(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_REFERENCE; }
int enif_is_fun(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_FUN; }
int enif_is_port(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_PORT; }
int enif_is_pid(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_PID; }
int enif_is_tuple(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_TUPLE; }
int enif_is_map(ErlNifEnv *env, ERL_NIF_TERM term) { return rank_of(term) == RANK_MAP; }
int enif_is_empty_list(ErlNifEnv *env, ERL_NIF_TERM term) { return term == TERM_NIL; }
int enif_is_list(ErlNifEnv *env, ERL_NIF_TERM term) { return term == TERM_NIL || tag_of(term) == TAG_CELL; }

/* ---- the order ---- */

static int compare_bytes(const void *a, size_t a_size, const void *b, size_t b_size) {
    if (a_size && b_size && *(const uint8_t *)a != *(const uint8_t *)b) /* saves most calls of memcmp */
        return ORDER_OF(*(const uint8_t *)a, *(const uint8_t *)b);
    int order = memcmp(a, b, a_size < b_size ? a_size : b_size);
    return order ? ORDER_OF(order, 0) : ORDER_OF(a_size, b_size);
}

int term_compare_atoms(ERL_NIF_TERM a, ERL_NIF_TERM b) {
    size_t a_size, b_size;
    const char *a_text = atom_text(a, &a_size), *b_text = atom_text(b, &b_size);
    return compare_bytes(a_text, a_size, b_text, b_size);
}

static int compare_bitstrings(const struct bitstring *a, const struct bitstring *b) {
    int order = compare_bytes(a->bytes, a->size, b->bytes, b->size);
    return order ? order : ORDER_OF(b->unused_bits, a->unused_bits);
}

/* Compares by module, name, flags and number of fields. */
static int compare_record_heads(const struct compound *a, const struct compound *b) {
    int order = term_compare_atoms(a->elements[0], b->elements[0]);
    order = order ? order : term_compare_atoms(a->elements[1], b->elements[1]);
    order = order ? order : ORDER_OF(a->record_flags, b->record_flags);
    return order ? order : ORDER_OF(a->size, b->size);
}

/* Compares everything except the children. If the terms are equal so far, pushes a step for the children. */
static int compare_shallow(struct steps *steps, ERL_NIF_TERM a, ERL_NIF_TERM b, bool exact) {
    if (a == b)
        return 0;
    enum rank rank = rank_of(a), b_rank = rank_of(b);
    if (rank != b_rank)
        return ORDER_OF(rank, b_rank);
    int order = 0;
    switch (rank) {
    case RANK_NUMBER: return number_compare(a, b, exact);
    case RANK_ATOM: return term_compare_atoms(a, b);
    case RANK_REFERENCE:
    case RANK_PORT:
    case RANK_PID: return identifier_compare(a, b);
    case RANK_BITSTRING: return compare_bitstrings(bitstring_of(a), bitstring_of(b));
    case RANK_FUN: order = ORDER_OF(kind_of(a), kind_of(b)); break; /* funs of different sizes differ in CLOSURE_FREE_COUNT */
    case RANK_TUPLE: order = ORDER_OF(compound_of(a)->size, compound_of(b)->size); break;
    case RANK_RECORD: order = compare_record_heads(compound_of(a), compound_of(b)); break;
    case RANK_MAP: order = ORDER_OF(map_of(a)->size, map_of(b)->size); break;
    case RANK_CELL: break;
    default: return ORDER_OF(a, b);
    }
    if (order == 0)
        steps_push(steps, (struct step){a, b, kind_of(a) == BOX_CLOSURE ? CLOSURE_MODULE : 0, exact});
    return order;
}

/* Compares the next children of the top step. Maps have all their keys compared first, and always exactly. */
static int compare_next(struct steps *steps) {
    struct step step = *steps_top(steps);
    size_t i = steps_top(steps)->index++;
    if (tag_of(step.term) == TAG_CELL) {
        if (i == 0)
            return compare_shallow(steps, cell_of(step.term)->head, cell_of(step.other)->head, step.exact);
        steps_pop(steps);
        return compare_shallow(steps, cell_of(step.term)->tail, cell_of(step.other)->tail, step.exact);
    }
    if (kind_of(step.term) == BOX_MAP) {
        const struct map *a = map_of(step.term), *b = map_of(step.other);
        if (i < a->size)
            return compare_shallow(steps, map_sorted_at(a, i)->key, map_sorted_at(b, i)->key, true);
        if (i < 2 * a->size)
            return compare_shallow(steps, map_sorted_at(a, i - a->size)->value, map_sorted_at(b, i - a->size)->value, step.exact);
    } else if (i < compound_of(step.term)->size) {
        return compare_shallow(steps, compound_of(step.term)->elements[i], compound_of(step.other)->elements[i], step.exact);
    }
    steps_pop(steps);
    return 0;
}

int term_compare(ERL_NIF_TERM a, ERL_NIF_TERM b, bool exact) {
    if (kind_of(a) == BOX_BITSTRING && kind_of(b) == BOX_BITSTRING) /* the usual keys of a map */
        return compare_bitstrings(bitstring_of(a), bitstring_of(b));
    struct steps steps;
    steps_init(&steps);
    int order = compare_shallow(&steps, a, b, exact);
    while (order == 0 && steps.count)
        order = compare_next(&steps);
    steps_fini(&steps);
    return order;
}

int enif_compare(ERL_NIF_TERM lhs, ERL_NIF_TERM rhs) {
    return term_compare(lhs, rhs, false);
}

int enif_is_identical(ERL_NIF_TERM lhs, ERL_NIF_TERM rhs) {
    return lhs == rhs || (needs_env(lhs) && needs_env(rhs) && term_compare(lhs, rhs, true) == 0);
}
