#include "eval/map_order.h"

#include <string.h>

#include "eval/map.h"

enum enumerated {
    ENUMERATES_FIRST,
    ENUMERATES_NOTHING,   /* the first argument is an element or a state */
    ENUMERATES_FIRST_TWO,
    ENUMERATES_EACH,      /* the first argument holds enumerables */
};

/* All other functions of Enum and Stream enumerate their first argument. */
static const struct {
    const char *function;
    long arity;
    enum enumerated what;
} EXCEPTIONS[] = {
    {"duplicate", 2, ENUMERATES_NOTHING},  {"iterate", 2, ENUMERATES_NOTHING},      {"unfold", 2, ENUMERATES_NOTHING},
    {"concat", 2, ENUMERATES_FIRST_TWO},   {"reverse", 2, ENUMERATES_FIRST_TWO},    {"zip", 2, ENUMERATES_FIRST_TWO},
    {"zip_with", 3, ENUMERATES_FIRST_TWO}, {"zip_reduce", 4, ENUMERATES_FIRST_TWO}, {"concat", 1, ENUMERATES_EACH},
    {"zip", 1, ENUMERATES_EACH},           {"zip_with", 2, ENUMERATES_EACH},        {"zip_reduce", 3, ENUMERATES_EACH},
};

static enum enumerated order_find_enumerated(const struct heap *heap, value module, value function, long arity) {
    if (arity >= 1 && ((value_is_atom_text(heap, module, "Elixir.Keyword") && value_is_atom_text(heap, function, "new")) ||
                       (value_is_atom_text(heap, module, "Elixir.URI") && value_is_atom_text(heap, function, "encode_query"))))
        return ENUMERATES_FIRST;
    if (arity < 1 || (!value_is_atom_text(heap, module, "Elixir.Enum") && !value_is_atom_text(heap, module, "Elixir.Stream")))
        return ENUMERATES_NOTHING;
    for (size_t i = 0; i < sizeof EXCEPTIONS / sizeof *EXCEPTIONS; i++)
        if (EXCEPTIONS[i].arity == arity && value_is_atom_text(heap, function, EXCEPTIONS[i].function))
            return EXCEPTIONS[i].what;
    return ENUMERATES_FIRST;
}

static value order_field(struct heap *heap, value map, const char *key) {
    return map_get(heap, map, heap_atom(heap, key, strlen(key)));
}

/* Returns any other value as it is. */
static value order_list_of_map(struct heap *heap, value enumerable) {
    if (!value_is_map(enumerable))
        return enumerable;
    value module = order_field(heap, enumerable, "__struct__");
    bool is_set = module && value_is_atom_text(heap, module, "Elixir.MapSet");
    value map = is_set ? order_field(heap, enumerable, "map") : module ? VALUE_NONE : enumerable;
    return map && value_is_map(map) ? map_list(heap, map, is_set ? MAP_KEYS : MAP_PAIRS) : enumerable;
}

static value order_lists_of_maps(struct heap *heap, value enumerables, size_t count) {
    value done = VALUE_NIL;
    for (; count > 0 && value_is_cons(enumerables); count--, enumerables = value_tail(enumerables))
        done = heap_cons(heap, order_list_of_map(heap, value_head(enumerables)), done);
    return heap_reverse(heap, done, enumerables);
}

value map_order_keep(struct heap *heap, value module, value function, value arguments) {
    enum enumerated what = order_find_enumerated(heap, module, function, value_list_length(arguments));
    if (what == ENUMERATES_NOTHING)
        return arguments;
    if (what != ENUMERATES_EACH)
        return order_lists_of_maps(heap, arguments, what == ENUMERATES_FIRST ? 1 : 2);
    value enumerables = order_list_of_map(heap, value_head(arguments));
    return heap_cons(heap, order_lists_of_maps(heap, enumerables, SIZE_MAX), value_tail(arguments));
}
