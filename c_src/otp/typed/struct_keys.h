/*
 * otp/typed/struct_keys: finds the field that a map's key names, with one hash table for each type of struct.
 *
 * The structs of a list have their keys in one order, so each key remembers the key that has followed it. That guess is compared first.
 * A call makes a type's table when it reads the first such struct, and keeps it until its end. The tables hold nothing of a term.
 */
#ifndef HM_OTP_TYPED_STRUCT_KEYS_H
#define HM_OTP_TYPED_STRUCT_KEYS_H

#include <hermod/codec.h>

#include "etf/index.h"

enum { MAX_FIELDS = 32 };

struct struct_key {
    struct hm_field field;
    size_t name_size;
    uint64_t word;               /* the name's last eight bytes; a shorter name has zeros before it */
    uint64_t mask;               /* 0xFF for each byte of `word` that belongs to the name */
    uint64_t bit;                /* 1 << the field's index, or 0 for __struct__ */
    struct struct_key *next;     /* with the same hash */
    struct struct_key *follower; /* never NULL */
};

struct struct_keys {
    const struct hm_codec *codec;
    struct struct_keys *older;
    size_t module_size;
    struct struct_key *first; /* the guess for a map's first key */
    struct struct_key *chains[INDEX_CHAINS];
    struct struct_key all[]; /* the fields in their order, then __struct__ */
};

/* Adds a table to the list. Returns NULL if allocation fails. */
struct struct_keys *struct_keys_add(struct struct_keys **list, const struct hm_codec *codec);
/* Frees a whole list. */
void struct_keys_free(struct struct_keys *list);

/* Returns the type's table, which is added if the list lacks it. Returns NULL if allocation fails. */
static inline struct struct_keys *struct_keys_of(struct struct_keys **list, const struct hm_codec *codec) {
    for (struct struct_keys *keys = *list; keys; keys = keys->older)
        if (keys->codec == codec)
            return keys;
    return struct_keys_add(list, codec);
}

/* Returns the key that the term at `at` names, or NULL. */
struct struct_key *struct_keys_find(const struct struct_keys *keys, const uint8_t *at);

/* Compares a map's key with a guess. This reads up to 7 bytes before a short name. They exist, because the heads of a map and an atom have 5 and 2. */
INDEX_INLINE bool struct_key_is_at(const struct struct_key *key, const uint8_t *at) {
    uint64_t word;
    size_t size = key->name_size;
    if (at[0] != ETF_SMALL_ATOM_UTF8 || at[1] != size)
        return false;
    memcpy(&word, at + 2 + size - sizeof word, sizeof word);
    return (word & key->mask) == key->word && (size <= sizeof word || index_names_equal(at + 2, (const uint8_t *)key->field.name, size));
}

/* Whether the term at `at` is the struct's module, with or without the prefix of Elixir. */
bool struct_keys_is_module(const struct struct_keys *keys, const uint8_t *at);

#endif
