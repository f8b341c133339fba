#include "eval/map.h"

#include <stdlib.h>

#include "eval/order.h"

enum {
    NODE_PAIRS = 32, /* at most */
    /* If one map is at least this many times as large as the other, a merge inserts the smaller map's keys one by one.
     * That then takes less memory than building a new tree. */
    MERGE_RATIO = 64,
};

static size_t node_pairs(value node) {
    return value_size(node) / 2;
}

size_t map_count(value map) {
    return map_is_branch(map) ? (size_t)value_small(value_words(map)[value_size(map) - 1]) : node_pairs(map);
}

/* Returns [] if the heap is exhausted. */
static value node_new(struct heap *heap, bool is_branch, size_t count, const value pairs[]) {
    value *object = heap_object(heap, KIND_MAP, 2 * count + is_branch);
    if (!object)
        return VALUE_NIL;
    if (count)
        memcpy(object + 1, pairs, 2 * count * sizeof *pairs);
    if (is_branch) {
        size_t total = 0;
        for (size_t i = 0; i < count; i++)
            total += map_count(pairs[2 * i + 1]);
        object[1 + 2 * count] = value_of_small((int64_t)total);
    }
    return (value)(uintptr_t)object;
}

/* Divides the pairs evenly among as few new nodes as possible, and returns the number of nodes.
 * It overwrites the start of `pairs` with one pair for each node: the node's first key, and the node. A branch above them consists of these pairs. */
static size_t nodes_new(struct heap *heap, bool are_branches, size_t count, value pairs[]) {
    size_t nodes = (count + NODE_PAIRS - 1) / NODE_PAIRS;
    for (size_t i = 0, first = 0; i < nodes; i++) {
        size_t size = (count - first) / (nodes - i);
        value key = pairs[2 * first], node = node_new(heap, are_branches, size, pairs + 2 * first);
        pairs[2 * i] = key;
        pairs[2 * i + 1] = node;
        first += size;
    }
    return heap->exhausted ? 0 : nodes;
}

/* Builds the levels above these children. It overwrites the pairs. */
static value tree_of_children(struct heap *heap, size_t count, value pairs[]) {
    while (count > 1)
        count = nodes_new(heap, true, count, pairs);
    return count ? pairs[1] : node_new(heap, false, 0, NULL);
}

/* The index of the first key that is not smaller; *found: it is this key. */
static size_t search(struct heap *heap, value node, value key, bool *found) {
    const value *words = value_words(node);
    size_t low = 0, high = node_pairs(node);
    *found = false;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int order = order_compare_exact(heap, words[2 * middle], key);
        if (order == 0) {
            *found = true;
            return middle;
        }
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The index of the child in which the key belongs. */
static size_t branch_search(struct heap *heap, value branch, value key) {
    bool found;
    size_t at = search(heap, branch, key, &found);
    return found || at == 0 ? at : at - 1;
}

value map_get(struct heap *heap, value map, value key) {
    bool found;
    while (map_is_branch(map))
        map = value_words(map)[2 * branch_search(heap, map, key) + 1];
    size_t at = search(heap, map, key, &found);
    return found ? value_words(map)[2 * at + 1] : VALUE_NONE;
}

/* Copies the path to the key, which gets the value `v`, or is removed if `v` is VALUE_NONE. Zero to two nodes replace this one.
 * Writes the first key and the node for each of them into `replacement`, and returns their number.
 * Nodes are never joined, so the height is logarithmic in the number of insertions. */
static size_t node_change(struct heap *heap, value node, value key, value v, value replacement[4]) {
    value pairs[2 * (NODE_PAIRS + 1)], added[4] = {key, v};
    const value *from = value_words(node);
    bool replaces = true;
    size_t at, added_count = v != VALUE_NONE;
    if (map_is_branch(node)) {
        at = branch_search(heap, node, key);
        added_count = node_change(heap, from[2 * at + 1], key, v, added);
    } else {
        at = search(heap, node, key, &replaces);
    }
    size_t later = node_pairs(node) - at - replaces;
    memcpy(pairs, from, 2 * at * sizeof *pairs);
    memcpy(pairs + 2 * at, added, 2 * added_count * sizeof *pairs);
    memcpy(pairs + 2 * (at + added_count), from + 2 * (at + replaces), 2 * later * sizeof *pairs);
    size_t count = nodes_new(heap, map_is_branch(node), at + added_count + later, pairs);
    memcpy(replacement, pairs, 2 * count * sizeof *pairs);
    return count;
}

static value map_change(struct heap *heap, value map, value key, value v) {
    value roots[4];
    map = tree_of_children(heap, node_change(heap, map, key, v, roots), roots);
    while (value_is_map(map) && map_is_branch(map) && node_pairs(map) == 1)
        map = value_words(map)[1];
    return map;
}

value map_put(struct heap *heap, value map, value key, value v) {
    return map_change(heap, map, key, v);
}

value map_remove(struct heap *heap, value map, value key) {
    return map_get(heap, map, key) ? map_change(heap, map, key, VALUE_NONE) : map;
}

/* ---- all pairs ---- */

const value *map_next(struct map_walk *walk) {
    if (walk->index == map_count(walk->map))
        return NULL;
    if (walk->at == walk->end) {
        value node = walk->map;
        for (size_t skipped = walk->index; map_is_branch(node);) {
            const value *child = value_words(node) + 1;
            for (; skipped >= map_count(*child); child += 2)
                skipped -= map_count(*child);
            node = *child;
        }
        walk->at = value_words(node);
        walk->end = walk->at + value_size(node);
    }
    walk->index++;
    walk->at += 2;
    return walk->at - 2;
}

static value node_list(struct heap *heap, value node, enum map_part part, value list) {
    for (size_t i = node_pairs(node); i-- > 0;) {
        const value *pair = value_words(node) + 2 * i;
        if (map_is_branch(node))
            list = node_list(heap, pair[1], part, list);
        else
            list = heap_cons(heap, part == MAP_PAIRS ? heap_tuple(heap, 2, pair) : pair[part == MAP_VALUES], list);
    }
    return list;
}

value map_list(struct heap *heap, value map, enum map_part part) {
    return node_list(heap, map, part, VALUE_NIL);
}

/* ---- a map from many pairs ---- */

/* Merge sort, stable, of pairs[0..count) with `room` for half as many. */
static void sort(struct heap *heap, value pairs[], value room[], size_t count) {
    if (count < 2)
        return;
    size_t half = count / 2, left = 0, right = half, at = 0;
    sort(heap, pairs, room, half);
    sort(heap, pairs + 2 * half, room, count - half);
    memcpy(room, pairs, 2 * half * sizeof *room);
    while (left < half) {
        bool from_left = right == count || order_compare_exact(heap, room[2 * left], pairs[2 * right]) <= 0;
        const value *pair = from_left ? room + 2 * left++ : pairs + 2 * right++;
        pairs[2 * at] = pair[0];
        pairs[2 * at + 1] = pair[1];
        at++;
    }
}

static bool is_sorted(struct heap *heap, size_t count, const value pairs[]) {
    for (size_t i = 1; i < count; i++)
        if (order_compare_exact(heap, pairs[2 * i - 2], pairs[2 * i]) >= 0)
            return false;
    return true;
}

/* Of equal keys, the last value stays. Returns the number of pairs that remain, or 0 if memory is short. */
static size_t sort_unique(struct heap *heap, size_t count, value pairs[]) {
    value *room = malloc(count * sizeof *room);
    if (!room) {
        heap->exhausted = true;
        return 0;
    }
    sort(heap, pairs, room, count);
    free(room);
    size_t unique = 0;
    for (size_t i = 0; i < count; i++) {
        unique += !unique || !order_same(heap, pairs[2 * unique - 2], pairs[2 * i]);
        pairs[2 * unique - 2] = pairs[2 * i];
        pairs[2 * unique - 1] = pairs[2 * i + 1];
    }
    return unique;
}

value map_of_pairs(struct heap *heap, size_t count, value pairs[]) {
    if (count > 1 && !is_sorted(heap, count, pairs))
        count = sort_unique(heap, count, pairs);
    return tree_of_children(heap, nodes_new(heap, false, count, pairs), pairs);
}

static value merge_by_paths(struct heap *heap, value large, value small, bool small_wins) {
    struct map_walk walk = {.map = small};
    for (const value *pair; !heap->exhausted && (pair = map_next(&walk));)
        if (small_wins || !map_get(heap, large, pair[0]))
            large = map_put(heap, large, pair[0], pair[1]);
    return large;
}

value map_merge(struct heap *heap, value first, value second) {
    size_t count = 0, first_count = map_count(first), second_count = map_count(second);
    if (second_count <= first_count / MERGE_RATIO)
        return merge_by_paths(heap, first, second, true);
    if (first_count <= second_count / MERGE_RATIO)
        return merge_by_paths(heap, second, first, false);
    value *room = heap_object(heap, KIND_TUPLE, 2 * (first_count + second_count));
    if (!room)
        return VALUE_NIL;
    struct map_walk walks[] = {{.map = first}, {.map = second}};
    for (size_t i = 0; i < 2; i++)
        for (const value *pair; (pair = map_next(&walks[i])); count++)
            memcpy(room + 1 + 2 * count, pair, 2 * sizeof *pair);
    return map_of_pairs(heap, count, room + 1);
}
