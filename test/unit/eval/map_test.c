/* A map has the same keys as a plain array, whichever changes have shaped its tree. */
#include "eval_fixture.h"

#include "eval/measure.h"

enum { KEYS = 3000 }; /* enough for three levels */

struct model {
    value map;
    value at[KEYS]; /* VALUE_NONE: the key is absent */
};

static struct atoms *atoms;
static struct heap heap;
static uint32_t seed;

static int heap_setup(void **state) {
    (void)state;
    atoms = atoms_new();
    heap_init(&heap, atoms, 128 << 20, NULL);
    seed = 1;
    return !atoms;
}

static int heap_teardown(void **state) {
    (void)state;
    heap_fini(&heap);
    atoms_free(atoms);
    return 0;
}

static int64_t pick(uint32_t count) {
    seed = seed * 1103515245 + 12345;
    return (seed >> 16U) % count;
}

static void model_fill(struct model *model, size_t count) {
    static value pairs[2 * KEYS];
    *model = (struct model){0};
    for (size_t i = 0; i < count; i++) {
        int64_t key = pick(KEYS);
        pairs[2 * i] = value_of_small(key);
        pairs[2 * i + 1] = model->at[key] = value_of_small(pick(1000));
    }
    model->map = map_of_pairs(&heap, count, pairs);
}

static void model_set(struct model *model, int64_t key, value v) {
    model->map = v ? map_put(&heap, model->map, value_of_small(key), v) : map_remove(&heap, model->map, value_of_small(key));
    model->at[key] = v;
}

static void model_check(const struct model *model) {
    static value pairs[2 * KEYS];
    struct map_walk walk = {.map = model->map};
    value keys = map_list(&heap, model->map, MAP_KEYS), values = map_list(&heap, model->map, MAP_VALUES);
    size_t count = 0;
    for (int64_t key = 0; key < KEYS; key++) {
        assert_int_equal(map_get(&heap, model->map, value_of_small(key)), model->at[key]);
        if (!model->at[key])
            continue;
        pairs[2 * count] = value_of_small(key);
        pairs[2 * count + 1] = model->at[key];
        assert_memory_equal(map_next(&walk), pairs + 2 * count++, 2 * sizeof *pairs);
        assert_true(value_head(keys) == value_of_small(key) && value_head(values) == model->at[key]);
        keys = value_tail(keys);
        values = value_tail(values);
    }
    assert_true(!map_next(&walk) && keys == VALUE_NIL && values == VALUE_NIL);
    assert_int_equal(map_count(model->map), count);
    assert_true(order_same(&heap, model->map, map_of_pairs(&heap, count, pairs)));

    hm_build *build = hm_build_new();
    assert_int_equal(terms_write(&heap, build, model->map, VALUE_NONE), HM_OK);
    hm_term written = hm_build_term(build);
    assert_true(order_same(&heap, model->map, terms_read(&heap, written)));
    assert_int_equal(measure_value(&heap, model->map, VALUE_NONE, written.size), MEASURE_FITS);
    assert_int_equal(measure_value(&heap, model->map, VALUE_NONE, written.size - 1), MEASURE_TOO_LARGE);
    hm_build_free(build);
}

static void changes_leave_earlier_versions_alone(void **state) {
    static struct model model, earlier;
    (void)state;
    model_fill(&model, 0);
    for (int round = 0; round < 40; round++) {
        earlier = model;
        for (int i = 0; i < 20 * round; i++)
            model_set(&model, pick(KEYS), pick(40) >= round ? value_of_small(pick(1000)) : VALUE_NONE);
        model_check(&model);
        model_check(&earlier);
    }
}

static void grows_and_shrinks_at_both_ends(void **state) {
    static struct model model;
    (void)state;
    model_fill(&model, 0);
    for (int pass = 0; pass < 4; pass++)
        for (int64_t i = 0; i < KEYS; i++) {
            model_set(&model, pass < 2 ? i : KEYS - 1 - i, pass % 2 ? VALUE_NONE : value_of_small(i));
            if (i % 500 == 32 || i >= KEYS - 2)
                model_check(&model);
        }
    assert_false(map_is_branch(model.map));
}

static void the_second_map_wins_a_merge_at_any_sizes(void **state) {
    static const size_t SIZES[] = {0, 1, 20, 33, 1100, KEYS};
    static struct model first, second;
    (void)state;
    for (size_t i = 0; i < 36; i++) {
        model_fill(&first, SIZES[i / 6]);
        model_fill(&second, SIZES[i % 6]);
        first.map = map_merge(&heap, first.map, second.map);
        for (size_t key = 0; key < KEYS; key++)
            first.at[key] = second.at[key] ? second.at[key] : first.at[key];
        model_check(&first);
    }
}

/* Whole copies would need 20 GB, and a walk over each version would take more than a billion steps. */
static void versions_share_their_nodes(void **state) {
    value map = map_of_pairs(&heap, 0, NULL), versions = VALUE_NIL;
    (void)state;
    for (int64_t key = 0; key < 50000; key++) {
        map = map_put(&heap, map, value_of_small(key), VALUE_NIL);
        versions = heap_cons(&heap, map, versions);
    }
    assert_false(heap.exhausted);
    assert_int_equal(measure_for_build(&heap, versions), MEASURE_TOO_LARGE);
}

static void an_exhausted_heap_ends_a_change_at_any_node(void **state) {
    static struct model large, small;
    (void)state;
    for (size_t room = 0; room < 20000; room += 200) {
        heap_fini(&heap);
        heap_init(&heap, atoms, 1 << 20, NULL);
        model_fill(&large, KEYS);
        model_fill(&small, 20);
        heap.limit = heap.used + room;
        while (!heap.exhausted)
            large.map = map_merge(&heap, large.map, small.map);
        assert_int_equal(large.map, VALUE_NIL);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, heap_setup, heap_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(changes_leave_earlier_versions_alone),
        TEST(grows_and_shrinks_at_both_ends),
        TEST(the_second_map_wins_a_merge_at_any_sizes),
        TEST(versions_share_their_nodes),
        TEST(an_exhausted_heap_ends_a_change_at_any_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
