#include "otp/typed/struct_keys.h"

#include <stdlib.h>

enum { UTF8_ROOM = 2 * ETF_ATOM_CHARACTERS };

static void struct_keys_link(struct struct_keys *keys, size_t index, struct hm_field field, uint64_t bit) {
    struct bytes name = bytes_of(field.name, strlen(field.name));
    struct struct_key *key = &keys->all[index], **chain = &keys->chains[index_chain_of(name)];
    *key = (struct struct_key){.field = field, .name_size = name.size, .bit = bit, .next = *chain, .follower = key};
    size_t size = name.size < sizeof key->word ? name.size : sizeof key->word, unused = sizeof key->word - size;
    memcpy((uint8_t *)&key->word + unused, name.at + name.size - size, size);
    memset((uint8_t *)&key->mask + unused, UINT8_MAX, size);
    *chain = key;
}

struct struct_keys *struct_keys_add(struct struct_keys **list, const struct hm_codec *codec) {
    struct struct_keys *keys = malloc(sizeof *keys + (codec->field_count + 1) * sizeof *keys->all);
    if (!keys)
        return NULL;
    *keys = (struct struct_keys){.codec = codec, .older = *list, .module_size = strlen(codec->text), .first = keys->all};
    struct_keys_link(keys, codec->field_count, (struct hm_field){.name = "__struct__"}, 0); /* first, so that a field of this name hides it */
    for (size_t i = 0; i < codec->field_count; i++)
        struct_keys_link(keys, i, codec->fields[i], (uint64_t)1 << i);
    *list = keys;
    return keys;
}

void struct_keys_free(struct struct_keys *list) {
    while (list) {
        struct struct_keys *older = list->older;
        free(list);
        list = older;
    }
}

INDEX_INLINE struct struct_key *struct_keys_find_name(const struct struct_keys *keys, struct bytes name) {
    struct struct_key *key = keys->chains[index_chain_of(name)];
    while (key && (key->name_size != name.size || !index_names_equal(name.at, (const uint8_t *)key->field.name, name.size)))
        key = key->next;
    return key;
}

static __attribute__((noinline)) struct struct_key *struct_keys_find_rare(const struct struct_keys *keys, const uint8_t *at) {
    char room[UTF8_ROOM];
    return view_is_atom_tag(at[0]) ? struct_keys_find_name(keys, view_atom_utf8(at, room)) : NULL;
}

struct struct_key *struct_keys_find(const struct struct_keys *keys, const uint8_t *at) {
    return at[0] == ETF_SMALL_ATOM_UTF8 ? struct_keys_find_name(keys, bytes_of(at + 2, at[1])) : struct_keys_find_rare(keys, at);
}

INDEX_INLINE bool struct_keys_is_module_name(const struct struct_keys *keys, struct bytes name) {
    enum { PREFIX_BYTES = sizeof "Elixir." - 1 };
    if (name.size == PREFIX_BYTES + keys->module_size && !memcmp(name.at, "Elixir.", PREFIX_BYTES))
        name = bytes_of(name.at + PREFIX_BYTES, keys->module_size);
    return name.size == keys->module_size && index_names_equal(name.at, (const uint8_t *)keys->codec->text, name.size);
}

static __attribute__((noinline)) bool struct_keys_is_rare_module(const struct struct_keys *keys, const uint8_t *at) {
    char room[UTF8_ROOM];
    return view_is_atom_tag(at[0]) && struct_keys_is_module_name(keys, view_atom_utf8(at, room));
}

bool struct_keys_is_module(const struct struct_keys *keys, const uint8_t *at) {
    return at[0] == ETF_SMALL_ATOM_UTF8 ? struct_keys_is_module_name(keys, bytes_of(at + 2, at[1])) : struct_keys_is_rare_module(keys, at);
}
