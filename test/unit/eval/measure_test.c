/* The measured size decides what may be sent, so it must never exceed the real one. Shared parts must cost no time. */
#include "eval_fixture.h"

#include "eval/measure.h"
#include "eval/terms.h"

enum { POOL = 24 };

struct world {
    struct atoms *atoms;
    struct heap heap;
    uint32_t random;
};

static int world_setup(void **state) {
    static struct world world;
    world.atoms = atoms_new();
    heap_init(&world.heap, world.atoms, 64 << 20, NULL);
    *state = &world;
    return !world.atoms;
}

static int world_teardown(void **state) {
    struct world *world = *state;
    heap_fini(&world->heap);
    atoms_free(world->atoms);
    return 0;
}

static uint32_t pick(struct world *world, uint32_t count) {
    world->random = world->random * 1103515245 + 12345;
    return (world->random >> 16U) % count;
}

static value prepend(struct heap *heap, size_t count, value element, value tail) {
    while (count-- > 0)
        tail = heap_cons(heap, element, tail);
    return tail;
}

/* These kinds are measured to the byte. */
static value random_value(struct world *world, const value pool[POOL]) {
    struct heap *heap = &world->heap;
    value first = pool[pick(world, POOL)], second = pool[pick(world, POOL)];
    switch (pick(world, 7)) {
    case 0: return heap_tuple_of(heap, first, second);
    case 1: return prepend(heap, 1 + pick(world, 3), first, second);
    case 2: return prepend(heap, pick(world, 200), value_of_small(7), pick(world, 2) ? second : VALUE_NIL);
    case 3: return prepend(heap, pick(world, 50), value_of_small(1000), second);
    case 4: return heap_binary(heap, "0123456789", pick(world, 10));
    case 5: return heap_float(heap, 0.5);
    default:
        for (uint32_t skip = pick(world, 100); skip > 0 && value_is_cons(first); skip--)
            first = value_tail(first);
        return first;
    }
}

static void expect_exact(struct heap *heap, value v) {
    hm_build *build = hm_build_new();
    assert_int_equal(terms_write(heap, build, v, VALUE_NONE), HM_OK);
    size_t size = hm_build_term(build).size;
    hm_build_free(build);
    assert_int_equal(measure_value(heap, v, VALUE_NONE, size), MEASURE_FITS);
    assert_int_equal(measure_value(heap, v, VALUE_NONE, size - 1), MEASURE_TOO_LARGE);
}

static void agrees_with_the_writer(void **state) {
    struct world *world = *state;
    for (uint32_t seed = 1; seed <= 100; seed++) {
        value pool[POOL];
        world->random = seed;
        for (size_t i = 0; i < POOL; i++)
            pool[i] = VALUE_NIL;
        for (int step = 0; step < 150; step++) {
            value made = random_value(world, pool);
            pool[pick(world, POOL)] = made;
        }
        expect_exact(&world->heap, heap_tuple(&world->heap, POOL, pool));
    }
}

static void a_list_of_bytes_is_a_string_up_to_65535(void **state) {
    struct heap *heap = &((struct world *)*state)->heap;
    value string = prepend(heap, UINT16_MAX, value_of_small(1), VALUE_NIL), list = heap_cons(heap, value_of_small(1), string);
    expect_exact(heap, heap_tuple_of(heap, list, string, list));
    expect_exact(heap, heap_tuple_of(heap, string, list, value_tail(string)));
}

static void a_fun_counts_with_its_header(void **state) {
    struct heap *heap = &((struct world *)*state)->heap;
    value origin = terms_local_origin(heap), *fun = heap_object(heap, KIND_FUN, FUN_FIELDS);
    const value fields[FUN_FIELDS] = {[FUN_ARITY] = value_of_small(0), [FUN_CLAUSES] = VALUE_NIL, [FUN_ENV] = VALUE_NIL};
    memcpy(fun + 1, fields, sizeof fields);
    hm_build *build = hm_build_new();
    assert_int_equal(terms_write(heap, build, (value)(uintptr_t)fun, origin), HM_OK);
    size_t size = hm_build_term(build).size;
    hm_build_free(build);
    assert_int_equal(measure_value(heap, (value)(uintptr_t)fun, origin, size), MEASURE_FITS);
    assert_int_equal(measure_value(heap, (value)(uintptr_t)fun, origin, size - 2), MEASURE_TOO_LARGE);
}

/* A walk that met each part every time would not end. */
static void shared_parts_are_visited_once(void **state) {
    struct heap *heap = &((struct world *)*state)->heap;
    value pair = VALUE_NIL, cell = VALUE_NIL, tails = VALUE_NIL;
    for (int i = 0; i < 100; i++) {
        pair = heap_tuple_of(heap, pair, pair);
        cell = heap_cons(heap, cell, cell);
    }
    for (value list = prepend(heap, 500000, value_of_small(1000), VALUE_NIL); value_is_cons(list); list = value_tail(list))
        tails = heap_cons(heap, list, tails);
    const value values[] = {pair, cell, tails};
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        hm_build *build = hm_build_new();
        assert_int_equal(measure_for_build(heap, values[i]), MEASURE_TOO_LARGE);
        assert_int_equal(terms_write(heap, build, values[i], VALUE_NONE), HM_ELIMIT);
        hm_build_free(build);
    }
}

static void is_no_stricter_on_depth_than_the_writer(void **state) {
    struct heap *heap = &((struct world *)*state)->heap;
    value nested = VALUE_NIL;
    for (int depth = 1; depth < VALUE_DEPTH; depth++)
        nested = heap_tuple_of(heap, nested);
    expect_exact(heap, nested);
    for (int depth = 0; depth < 100000; depth++)
        nested = heap_tuple_of(heap, nested);
    assert_int_equal(measure_for_build(heap, nested), MEASURE_TOO_DEEP);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(agrees_with_the_writer),
        TEST(a_list_of_bytes_is_a_string_up_to_65535),
        TEST(a_fun_counts_with_its_header),
        TEST(shared_parts_are_visited_once),
        TEST(is_no_stricter_on_depth_than_the_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
