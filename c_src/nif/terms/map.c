/*
 * Maps. Each is a persistent weight-balanced tree, because libraries build large maps with one put after the other. The balance has the parameters 3 and 2
 * (Hirai and Yamamoto, "Balancing weight-balanced trees").
 *
 * A map from the VM also keeps the VM's order for iterators. Any other map is iterated in the order of its keys.
 */
#include "nif/terms/private.h"

/* A child has at most 3/4 of its parent's weight. */
enum { TREE_MAX_DEPTH = 160, NODES_ON_STACK = 32, INSERTION_SORT_MAX = 16 };

/* The path from the root to a node, excluding that node. */
struct path {
    size_t depth;
    const struct map_node *nodes[TREE_MAX_DEPTH];
    bool sides[TREE_MAX_DEPTH];
};

static size_t tree_size(const struct map_node *tree) {
    return tree ? tree->size : 0;
}

static size_t tree_weight(const struct map_node *tree) {
    return tree_size(tree) + 1;
}

/* Returns a new node with the key and value of `pair`. Its child on `side` is `near`, and its other child is `far`. */
static struct map_node *tree_join(ErlNifEnv *env, const struct map_node *pair, bool side, struct map_node *near, struct map_node *far) {
    struct map_node *node = env_allocate(env, sizeof *node);
    *node = (struct map_node){.key = pair->key, .value = pair->value, .size = tree_size(near) + tree_size(far) + 1};
    node->child[side] = near;
    node->child[!side] = far;
    return node;
}

static struct map_node *tree_rotate(ErlNifEnv *env, const struct map_node *pair, bool side, struct map_node *heavy, struct map_node *light) {
    struct map_node *outer = heavy->child[side], *inner = heavy->child[!side];
    if (!inner || tree_weight(inner) < 2 * tree_weight(outer))
        return tree_join(env, heavy, side, outer, tree_join(env, pair, side, inner, light));
    return tree_join(env, inner, side, tree_join(env, heavy, side, outer, inner->child[side]), tree_join(env, pair, side, inner->child[!side], light));
}

/* Like tree_join, for children that are at most one node out of balance. */
static struct map_node *tree_balance(ErlNifEnv *env, const struct map_node *pair, bool side, struct map_node *near, struct map_node *far) {
    if (near && tree_weight(near) > 3 * tree_weight(far))
        return tree_rotate(env, pair, side, near, far);
    if (far && tree_weight(far) > 3 * tree_weight(near))
        return tree_rotate(env, pair, !side, far, near);
    return tree_join(env, pair, side, near, far);
}

static const struct map_node *path_descend(struct path *path, const struct map_node *node, bool side) {
    path->nodes[path->depth] = node;
    path->sides[path->depth++] = side;
    return node->child[side];
}

/* Returns NULL if the key is missing. The path then leads to where the key belongs. */
static const struct map_node *path_find(struct path *path, const struct map_node *node, ERL_NIF_TERM key) {
    path->depth = 0;
    for (int order; node && (order = term_compare(key, node->key, true)) != 0;)
        node = path_descend(path, node, order > 0);
    return node;
}

/* Returns a new tree that has `subtree` at the end of the path. */
static struct map_node *path_rebuild(ErlNifEnv *env, const struct path *path, struct map_node *subtree) {
    for (size_t i = path->depth; i-- > 0;)
        subtree = tree_balance(env, path->nodes[i], path->sides[i], subtree, path->nodes[i]->child[!path->sides[i]]);
    return subtree;
}

static struct map_node *tree_without_root(ErlNifEnv *env, const struct map_node *root) {
    if (!root->child[1])
        return root->child[0];
    struct path path;
    path.depth = 0;
    const struct map_node *successor = root->child[1];
    while (successor->child[0])
        successor = path_descend(&path, successor, 0);
    return tree_balance(env, successor, 0, root->child[0], path_rebuild(env, &path, successor->child[1]));
}

static ERL_NIF_TERM map_of_tree(ErlNifEnv *env, struct map_node *root) {
    struct map *map = env_allocate(env, sizeof *map);
    *map = (struct map){.kind = BOX_MAP, .size = tree_size(root), .root = root};
    return (ERL_NIF_TERM)map;
}

/* ---- whole maps ---- */

struct map *map_new(ErlNifEnv *env, size_t size) {
    struct map *map = map_of(map_of_tree(env, NULL));
    map->size = size;
    map->in_vm_order = size ? env_allocate(env, size * sizeof *map->in_vm_order) : NULL;
    return map;
}

/* Links the nodes of in_vm_order into a tree. `sorted` is NULL if they are in the order of their keys. */
static void map_link(struct map *map, struct map_node *const sorted[]) {
    struct range {
        struct map_node **link;
        size_t start, size;
    } ranges[TREE_MAX_DEPTH];
    size_t count = 0;
    ranges[count++] = (struct range){&map->root, 0, map->size};
    while (count) {
        struct range range = ranges[--count];
        *range.link = NULL;
        if (range.size == 0)
            continue;
        size_t half = range.size / 2, middle = range.start + half;
        struct map_node *node = sorted ? sorted[middle] : &map->in_vm_order[middle];
        *range.link = node;
        node->size = range.size;
        ranges[count++] = (struct range){&node->child[0], range.start, half};
        ranges[count++] = (struct range){&node->child[1], middle + 1, range.size - half - 1};
    }
}

static int map_compare_nodes(const void *a, const void *b) {
    return term_compare((*(struct map_node *const *)a)->key, (*(struct map_node *const *)b)->key, true);
}

static bool map_nodes_ascend(struct map_node *const nodes[], size_t count) {
    for (size_t i = 1; i < count; i++)
        if (map_compare_nodes(&nodes[i - 1], &nodes[i]) >= 0)
            return false;
    return true;
}

/* Both sorts return false if a key occurs twice. */
static bool map_sort_few(struct map_node *nodes[], size_t count) {
    for (size_t i = 1; i < count; i++) {
        struct map_node *node = nodes[i];
        size_t at = i;
        int order = -1;
        for (; at > 0 && (order = map_compare_nodes(&nodes[at - 1], &node)) > 0; at--)
            nodes[at] = nodes[at - 1];
        nodes[at] = node;
        if (order == 0)
            return false;
    }
    return true;
}

static bool map_sort_many(struct map_node *nodes[], size_t count) {
    if (map_nodes_ascend(nodes, count))
        return true;
    qsort(nodes, count, sizeof(struct map_node *), map_compare_nodes);
    return map_nodes_ascend(nodes, count);
}

bool map_index(struct map *map) {
    struct map_node *few[NODES_ON_STACK], **sorted = map->size <= NODES_ON_STACK ? few : nif_allocate(map->size * sizeof *sorted);
    for (size_t i = 0; i < map->size; i++)
        sorted[i] = &map->in_vm_order[i];
    bool keys_differ = (map->size <= INSERTION_SORT_MAX ? map_sort_few : map_sort_many)(sorted, map->size);
    map_link(map, sorted);
    if (sorted != few)
        free(sorted);
    return keys_differ;
}

static struct map_node *map_same_node(const struct map *copy, const struct map *map, const struct map_node *node) {
    return node ? copy->in_vm_order + (node - map->in_vm_order) : NULL;
}

struct map *map_copy_shallow(ErlNifEnv *env, const struct map *map) {
    struct map *copy = map_new(env, map->size);
    for (size_t i = 0; i < map->size; i++)
        copy->in_vm_order[i] = *map_pair_at(map, i);
    if (!map->in_vm_order) {
        map_link(copy, NULL);
        return copy;
    }
    copy->root = map_same_node(copy, map, map->root);
    for (size_t i = 0; i < map->size; i++)
        for (int side = 0; side < 2; side++)
            copy->in_vm_order[i].child[side] = map_same_node(copy, map, map->in_vm_order[i].child[side]);
    return copy;
}

const struct map_node *map_sorted_at(const struct map *map, size_t index) {
    const struct map_node *node = map->root;
    for (size_t smaller; index != (smaller = tree_size(node->child[0]));) {
        node = node->child[index > smaller];
        if (index > smaller)
            index -= smaller + 1;
    }
    return node;
}

const struct map_node *map_pair_at(const struct map *map, size_t index) {
    return map->in_vm_order ? &map->in_vm_order[index] : map_sorted_at(map, index);
}

ERL_NIF_TERM enif_make_new_map(ErlNifEnv *env) {
    return map_of_tree(env, NULL);
}

int enif_make_map_from_arrays(ErlNifEnv *env, ERL_NIF_TERM keys[], ERL_NIF_TERM values[], size_t cnt, ERL_NIF_TERM *map_out) {
    struct map *map = map_new(env, cnt);
    for (size_t i = 0; i < cnt; i++)
        map->in_vm_order[i] = (struct map_node){.key = keys[i], .value = values[i]};
    if (!map_index(map))
        return false;
    map->in_vm_order = NULL;
    *map_out = (ERL_NIF_TERM)map;
    return true;
}

int enif_get_map_size(ErlNifEnv *env, ERL_NIF_TERM term, size_t *size) {
    if (kind_of(term) != BOX_MAP)
        return false;
    *size = map_of(term)->size;
    return true;
}

/* ---- single keys ---- */

int enif_get_map_value(ErlNifEnv *env, ERL_NIF_TERM map, ERL_NIF_TERM key, ERL_NIF_TERM *value) {
    struct path path;
    const struct map_node *node = kind_of(map) == BOX_MAP ? path_find(&path, map_of(map)->root, key) : NULL;
    if (node)
        *value = node->value;
    return node != NULL;
}

static bool map_store(ErlNifEnv *env, ERL_NIF_TERM map, struct map_node pair, bool may_add, ERL_NIF_TERM *map_out) {
    if (kind_of(map) != BOX_MAP)
        return false;
    struct path path;
    const struct map_node *old = path_find(&path, map_of(map)->root, pair.key);
    if (!old && !may_add)
        return false;
    struct map_node *node = tree_join(env, &pair, 0, old ? old->child[0] : NULL, old ? old->child[1] : NULL);
    *map_out = map_of_tree(env, path_rebuild(env, &path, node));
    return true;
}

int enif_make_map_put(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM value, ERL_NIF_TERM *map_out) {
    return map_store(env, map_in, (struct map_node){.key = key, .value = value}, true, map_out);
}

int enif_make_map_update(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM value, ERL_NIF_TERM *map_out) {
    return map_store(env, map_in, (struct map_node){.key = key, .value = value}, false, map_out);
}

int enif_make_map_remove(ErlNifEnv *env, ERL_NIF_TERM map_in, ERL_NIF_TERM key, ERL_NIF_TERM *map_out) {
    if (kind_of(map_in) != BOX_MAP)
        return false;
    struct path path;
    const struct map_node *old = path_find(&path, map_of(map_in)->root, key);
    *map_out = old ? map_of_tree(env, path_rebuild(env, &path, tree_without_root(env, old))) : map_in;
    return true;
}

/* ---- iterators: idx counts from 1; 0 is the head, and size + 1 the tail ---- */

int enif_map_iterator_create(ErlNifEnv *env, ERL_NIF_TERM map, ErlNifMapIterator *iter, ErlNifMapIteratorEntry entry) {
    if (kind_of(map) != BOX_MAP || (entry != ERL_NIF_MAP_ITERATOR_FIRST && entry != ERL_NIF_MAP_ITERATOR_LAST))
        return false;
    iter->map = map;
    iter->size = map_of(map)->size;
    iter->idx = entry == ERL_NIF_MAP_ITERATOR_FIRST ? 1 : iter->size;
    return true;
}

void enif_map_iterator_destroy(ErlNifEnv *env, ErlNifMapIterator *iter) {
    /* An iterator owns nothing. */
}

int enif_map_iterator_is_head(ErlNifEnv *env, ErlNifMapIterator *iter) {
    return iter->size == 0 || iter->idx == 0;
}

int enif_map_iterator_is_tail(ErlNifEnv *env, ErlNifMapIterator *iter) {
    return iter->size == 0 || iter->idx > iter->size;
}

int enif_map_iterator_next(ErlNifEnv *env, ErlNifMapIterator *iter) {
    if (iter->idx <= iter->size)
        iter->idx++;
    return iter->idx <= iter->size;
}

int enif_map_iterator_prev(ErlNifEnv *env, ErlNifMapIterator *iter) {
    if (iter->idx > 0)
        iter->idx--;
    return iter->idx > 0;
}

int enif_map_iterator_get_pair(ErlNifEnv *env, ErlNifMapIterator *iter, ERL_NIF_TERM *key, ERL_NIF_TERM *value) {
    if (iter->idx == 0 || iter->idx > iter->size)
        return false;
    const struct map_node *node = map_pair_at(map_of(iter->map), iter->idx - 1);
    *key = node->key;
    *value = node->value;
    return true;
}
