/* The internal hash of enif_hash. It covers only what enif_is_identical compares. */
#include "nif/terms/private.h"

/* The finalizer of MurmurHash3. */
static uint64_t hash_word(uint64_t hash, uint64_t word) {
    hash = (hash ^ word) + 0x9e3779b97f4a7c15U;
    hash = (hash ^ hash >> 33) * 0xff51afd7ed558ccdU;
    hash = (hash ^ hash >> 33) * 0xc4ceb9fe1a85ec53U;
    return hash ^ hash >> 33;
}

static uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t size) {
    const uint8_t *at = bytes;
    uint64_t word, last = 0;
    hash = hash_word(hash, size);
    for (; size >= sizeof word; at += sizeof word, size -= sizeof word) {
        memcpy(&word, at, sizeof word);
        hash = hash_word(hash, word);
    }
    while (size)
        last = last << 8 | at[--size];
    return hash_word(hash, last);
}

/* An atom's number differs between the workers of one VM, so its text is hashed. */
static uint64_t hash_atom(uint64_t hash, ERL_NIF_TERM atom) {
    size_t size;
    const char *text = atom_text(atom, &size);
    return hash_bytes(hash, text, size);
}

/* Before OTP 27, 0.0 and -0.0 are identical. */
static uint64_t hash_float(uint64_t hash, double value) {
    return value == 0 ? hash : hash_bytes(hash, &value, sizeof value);
}

static uint64_t hash_identifier(uint64_t hash, struct identifier identifier) {
    return hash_bytes(hash_atom(hash, identifier.node), identifier.words, sizeof identifier.words);
}

static void hash_later(struct steps *steps, ERL_NIF_TERM term) {
    steps_push(steps, (struct step){.term = term});
}

static uint64_t hash_box(uint64_t hash, struct steps *steps, ERL_NIF_TERM term) {
    const struct big *big = (const struct big *)term;
    switch (kind_of(term)) {
    case BOX_TUPLE:
    case BOX_RECORD:
    case BOX_CLOSURE:
    case BOX_EXPORT:
        for (size_t i = kind_of(term) == BOX_CLOSURE ? CLOSURE_MODULE : 0; i < compound_of(term)->size; i++)
            hash_later(steps, compound_of(term)->elements[i]);
        return hash_word(hash, compound_of(term)->size);
    case BOX_MAP:
        for (size_t i = 0; i < map_of(term)->size; i++) {
            const struct map_node *pair = map_sorted_at(map_of(term), i);
            hash_later(steps, pair->key);
            hash_later(steps, pair->value);
        }
        return hash_word(hash, map_of(term)->size);
    case BOX_FLOAT: return hash_float(hash, ((const struct real *)term)->value);
    case BOX_BIG: return hash_bytes(hash_word(hash, big->is_negative), big->digits, big->size);
    case BOX_BITSTRING:
        hash = hash_word(hash, bitstring_of(term)->unused_bits);
        return hash_bytes(hash, bitstring_of(term)->bytes, bitstring_of(term)->size);
    case BOX_RESOURCE: return hash_word(hash, ((const struct resource_term *)term)->serial);
    case BOX_NONE: return hash;
    default: return hash_identifier(hash, identifier_of(term));
    }
}

static uint64_t hash_shallow(uint64_t hash, struct steps *steps, ERL_NIF_TERM term) {
    switch (tag_of(term)) {
    case TAG_BOX: return hash_box(hash_word(hash, (uint64_t)kind_of(term) << TAG_BITS), steps, term);
    case TAG_ATOM: return hash_atom(hash_word(hash, TAG_ATOM), term);
    case TAG_CELL:
        hash_later(steps, cell_of(term)->tail);
        hash_later(steps, cell_of(term)->head);
        return hash_word(hash, TAG_CELL);
    default: return hash_word(hash, term);
    }
}

uint32_t term_hash(ERL_NIF_TERM term, uint32_t salt) {
    struct steps steps;
    steps_init(&steps);
    uint64_t hash = hash_shallow(hash_word(0, salt), &steps, term);
    while (steps.count)
        hash = hash_shallow(hash, &steps, steps_pop(&steps).term);
    steps_fini(&steps);
    return (uint32_t)hash;
}
