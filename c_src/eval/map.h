/*
 * eval/map: maps of values. A map is a B-tree in the order of order_compare_exact, and a change copies only the path to its key.
 *
 * Each node is a KIND_MAP, and is a map in its own right. A leaf holds key, value, key, value ... A branch holds the first key of a child, that child,
 * and so on, and then the number of all keys below it. Only an empty map has an empty node.
 * The functions change nothing except by allocating on the heap. Only one thread may call them.
 */
#ifndef HM_EVAL_MAP_H
#define HM_EVAL_MAP_H

#include "eval/value.h"

static inline bool map_is_branch(value map) {
    return value_size(map) % 2;
}
size_t map_count(value map);

/* VALUE_NONE when the key is not there. */
value map_get(struct heap *heap, value map, value key);
value map_put(struct heap *heap, value map, value key, value v);
value map_remove(struct heap *heap, value map, value key);
/* Of count pairs in any order, which it overwrites; of equal keys the last wins. */
value map_of_pairs(struct heap *heap, size_t count, value pairs[]);
/* Of equal keys, that of `second` wins. */
value map_merge(struct heap *heap, value first, value second);

/* Begin with {.map = map}. A walk points into the heap, so a garbage collection makes it invalid. */
struct map_walk {
    value map;
    size_t index;
    const value *at, *end; /* in the current leaf */
};
/* Returns the next key with its value after it, or NULL. */
const value *map_next(struct map_walk *walk);

enum map_part { MAP_KEYS, MAP_VALUES, MAP_PAIRS };
value map_list(struct heap *heap, value map, enum map_part part);

#endif
