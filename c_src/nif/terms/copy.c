/* Copies of terms, and their sizes. A subterm that occurs twice is copied and counted twice, as in the VM. */
#include "nif/terms/private.h"

/* `slot` holds a term of the original. Its copy will replace it. */
static void copy_later(struct steps *slots, ERL_NIF_TERM *slot) {
    if (needs_env(*slot))
        steps_push(slots, (struct step){.other = (uintptr_t)slot});
}

static ERL_NIF_TERM copy_box(ErlNifEnv *env, ERL_NIF_TERM term, size_t size) {
    return (ERL_NIF_TERM)memcpy(env_allocate(env, size), (const void *)term, size);
}

static ERL_NIF_TERM copy_bitstring(ErlNifEnv *env, const struct bitstring *from) {
    /* A few bytes are not worth keeping a large binary alive. */
    bool is_shared = from->owner && (from->owner_is_resource || from->size > ARENA_BINARY_MAX_BYTES);
    ERL_NIF_TERM copy = is_shared ? binary_share(env, from->owner, from->bytes, from->size) : binary_copy(env, from->bytes, from->size);
    bitstring_of(copy)->unused_bits = from->unused_bits;
    bitstring_of(copy)->owner_is_resource = from->owner_is_resource;
    return copy;
}

static ERL_NIF_TERM copy_shallow(ErlNifEnv *env, struct steps *slots, ERL_NIF_TERM term) {
    if (tag_of(term) == TAG_CELL) {
        ERL_NIF_TERM copy = enif_make_list_cell(env, cell_of(term)->head, cell_of(term)->tail);
        copy_later(slots, &cell_of(copy)->tail);
        copy_later(slots, &cell_of(copy)->head);
        return copy;
    }
    if (is_compound(term)) {
        size_t size = compound_of(term)->size;
        ERL_NIF_TERM copy = copy_box(env, term, sizeof(struct compound) + size * sizeof term);
        for (size_t i = 0; i < size; i++)
            copy_later(slots, &compound_of(copy)->elements[i]);
        return copy;
    }
    switch (kind_of(term)) {
    case BOX_MAP: {
        struct map *copy = map_copy_shallow(env, map_of(term));
        for (size_t i = 0; i < copy->size; i++) {
            copy_later(slots, &copy->in_vm_order[i].key);
            copy_later(slots, &copy->in_vm_order[i].value);
        }
        return (ERL_NIF_TERM)copy;
    }
    case BOX_FLOAT: return copy_box(env, term, sizeof(struct real));
    case BOX_BIG: return copy_box(env, term, sizeof(struct big) + ((const struct big *)term)->size);
    case BOX_BITSTRING: return copy_bitstring(env, bitstring_of(term));
    case BOX_RESOURCE: return term_make_resource(env, term_resource(term), ((const struct resource_term *)term)->serial);
    case BOX_NONE: return term;
    default: return copy_box(env, term, sizeof(struct identifier));
    }
}

ERL_NIF_TERM enif_make_copy(ErlNifEnv *dst_env, ERL_NIF_TERM src_term) {
    struct steps slots;
    steps_init(&slots);
    ERL_NIF_TERM copy = copy_shallow(dst_env, &slots, src_term);
    while (slots.count) {
        ERL_NIF_TERM *slot = (ERL_NIF_TERM *)steps_pop(&slots).other;
        *slot = copy_shallow(dst_env, &slots, *slot);
    }
    steps_fini(&slots);
    return copy;
}

/* ---- sizes ---- */

static size_t words_for(size_t bytes) {
    return (bytes + sizeof(ERL_NIF_TERM) - 1) / sizeof(ERL_NIF_TERM);
}

static void size_later(struct steps *terms, ERL_NIF_TERM term) {
    if (needs_env(term))
        steps_push(terms, (struct step){.term = term});
}

/* Returns the number of words on the VM's heap. This is an estimate for funs, identifiers, large maps and 60-bit integers. */
static size_t size_shallow(struct steps *terms, ERL_NIF_TERM term) {
    enum { LARGE_BINARY_WORDS = 8, IDENTIFIER_WORDS = 3, MAP_HEAD_WORDS = 3 };
    if (tag_of(term) == TAG_CELL) {
        size_later(terms, cell_of(term)->tail);
        size_later(terms, cell_of(term)->head);
        return 2;
    }
    if (is_compound(term)) {
        size_t size = compound_of(term)->size;
        for (size_t i = 0; i < size; i++)
            size_later(terms, compound_of(term)->elements[i]);
        return size ? 1 + size : 0;
    }
    switch (kind_of(term)) {
    case BOX_MAP: {
        size_t size = map_of(term)->size;
        for (size_t i = 0; i < size; i++) {
            size_later(terms, map_pair_at(map_of(term), i)->key);
            size_later(terms, map_pair_at(map_of(term), i)->value);
        }
        return MAP_HEAD_WORDS + (size ? 1 + 2 * size : 0);
    }
    case BOX_FLOAT: return 1 + words_for(sizeof(double));
    case BOX_BIG: return 1 + words_for(((const struct big *)term)->size);
    case BOX_BITSTRING: return bitstring_of(term)->size <= ARENA_BINARY_MAX_BYTES ? 2 + words_for(bitstring_of(term)->size) : LARGE_BINARY_WORDS;
    case BOX_NONE: return 0;
    default: return IDENTIFIER_WORDS;
    }
}

size_t enif_term_size(ERL_NIF_TERM term) {
    struct steps terms;
    steps_init(&terms);
    size_t words = size_shallow(&terms, term);
    while (terms.count)
        words += size_shallow(&terms, steps_pop(&terms).term);
    steps_fini(&terms);
    return words * sizeof term;
}
