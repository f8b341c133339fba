#include "etf/lookup.h"

enum { TINY_KEYS = 5, TINY_BYTES = 256 }; /* such a map is searched faster without an index */

static _Thread_local struct lookup_scope *current_scope;

void lookup_scope_open(struct lookup_scope *scope, hm_term term) {
    scope->term = term;
    scope->top = NULL;
    current_scope = scope;
}

void lookup_scope_close(void) {
    current_scope = NULL;
}

static inline bool term_contains(hm_term term, const uint8_t *at) {
    return (uintptr_t)at - (uintptr_t)term.bytes < term.size;
}

static inline bool index_is_of(const struct index *index, hm_term map) {
    return index->map.bytes == map.bytes && index->map.size == map.size;
}

static inline bool scope_may_index(const struct lookup_scope *scope, const uint8_t *map) {
    return scope && term_contains(scope->term, map) && index_has_room_for(map);
}

/* Puts the map's index on top. Returns false if that index is new. */
INDEX_INLINE bool scope_select(struct lookup_scope *scope, hm_term map) {
    struct index *index = scope->indexes;
    for (; scope->top && index <= scope->top && term_contains(index->map, map.bytes); index++) {
        if (index_is_of(index, map)) {
            scope->top = index;
            return true;
        }
    }
    scope->top = index < scope->indexes + LOOKUP_DEPTH ? index : index - 1;
    index_init(scope->top, map);
    return false;
}

struct index *lookup_index(hm_term map) {
    struct lookup_scope *scope = current_scope;
    if (!scope_may_index(scope, map.bytes))
        return NULL;
    scope_select(scope, map);
    return scope->top;
}

const uint8_t *lookup_skip_map(const uint8_t *map) {
    struct lookup_scope *scope = current_scope;
    if (!scope_may_index(scope, map) || !scope->top)
        return view_skip(map);
    for (struct index *index = scope->indexes; index <= scope->top; index++) {
        if (index->indexed && index->map.bytes + index->map.size == map) {
            scope->top = index;
            return index_init_and_skip(index, map);
        }
    }
    return view_skip(map);
}

/* Searches without an index. The last value is never skipped, because it may be large. */
INDEX_INLINE hm_term map_scan(hm_term map, struct bytes name, enum name_kind kind) {
    const uint8_t *key = map.bytes + 5;
    for (uint32_t left = get_be32(map.bytes + 1); left; key = view_next(view_next(key))) {
        if (index_key_is(key, name, kind)) {
            const uint8_t *value = view_next(key), *end = left > 1 ? view_next(value) : map.bytes + map.size;
            return (hm_term){value, (size_t)(end - value)};
        }
        if (!--left)
            break;
    }
    return (hm_term){NULL, 0};
}

/* A map's first search may be its only one, so it does not fill the index. */
static __attribute__((noinline)) bool map_search(hm_term map, struct bytes name, enum name_kind kind, hm_term *value) {
    struct lookup_scope *scope = current_scope;
    hm_term found;
    if (!map.size || map.bytes[0] != ETF_MAP)
        return false;
    bool is_tiny = get_be32(map.bytes + 1) <= TINY_KEYS && map.size <= TINY_BYTES;
    if (!is_tiny && scope_may_index(scope, map.bytes) && scope_select(scope, map))
        found = index_find(scope->top, name, kind);
    else
        found = kind == NAME_ATOM ? map_scan(map, name, NAME_ATOM) : map_scan(map, name, NAME_TEXT); /* a loop for each kind */
    if (found.size)
        *value = found;
    return found.size != 0;
}

INDEX_INLINE bool map_get_named(hm_term map, const char *key, enum name_kind kind, hm_term *value) {
    if (!key)
        return false;
    const struct index *top = current_scope ? current_scope->top : NULL;
    struct bytes name = bytes_of(key, strlen(key));
    return (top && index_is_of(top, map) && index_find_quickly(top, name, kind, value)) || map_search(map, name, kind, value);
}

HM_API bool hm_map_get_atom(hm_term term, const char *key, hm_term *value) {
    return map_get_named(term, key, NAME_ATOM, value);
}

HM_API bool hm_map_get_text(hm_term term, const char *key, hm_term *value) {
    return map_get_named(term, key, NAME_TEXT, value);
}
