/* Garbage collection: reachable data stays unchanged, and is not copied more than necessary. */
#include "eval_fixture.h"

enum { ROOTS = 64, LIMIT = 1 << 20 };

struct roots {
    value at[ROOTS];
    unsigned collections;
};

static void visit(void *arg, struct heap *heap) {
    struct roots *roots = arg;
    roots->collections++;
    for (size_t i = 0; i < ROOTS; i++)
        heap_visit(heap, &roots->at[i]);
}

static void collect_when_due(struct heap *heap, struct roots *roots) {
    if (heap_is_due(heap))
        heap_collect(heap, sizeof roots->at, visit, roots);
}

static struct atoms *begin(struct heap *heap, struct roots *roots) {
    struct atoms *atoms = atoms_new();
    assert_non_null(atoms);
    heap_init(heap, atoms, LIMIT, NULL);
    *roots = (struct roots){0};
    for (size_t i = 0; i < ROOTS; i++)
        roots->at[i] = VALUE_NIL;
    return atoms;
}

static void end(struct heap *heap, struct atoms *atoms) {
    heap_fini(heap);
    assert_int_equal(heap->bytes, 0);
    atoms_free(atoms);
}

/* Lists that grow and are dropped in turn; each element is a tuple with its number. */
static void keeps_what_is_reached(void **state) {
    struct heap heap;
    struct roots roots;
    int64_t length[ROOTS] = {0};
    struct atoms *atoms = begin(&heap, &roots);
    (void)state;
    for (uint32_t n = 1, random = 1; n < 400000; n++) {
        random = random * 1103515245 + 12345;
        size_t i = random >> 16 & (ROOTS - 1);
        if (length[i] == 100) {
            length[i] = 0;
            roots.at[i] = VALUE_NIL;
        }
        length[i]++;
        value element = heap_tuple_of(&heap, value_of_small((int64_t)i), value_of_small(length[i]), heap_text(&heap, "text"));
        roots.at[i] = heap_cons(&heap, element, roots.at[i]);
        collect_when_due(&heap, &roots);
    }
    assert_false(heap.exhausted);
    assert_true(roots.collections > 50);
    for (size_t i = 0; i < ROOTS; i++) {
        value list = roots.at[i];
        for (int64_t n = length[i]; n > 0; n--, list = value_tail(list)) {
            const value *element = value_words(value_head(list));
            assert_int_equal(element[0], value_of_small((int64_t)i));
            assert_int_equal(element[1], value_of_small(n));
            assert_int_equal(value_bytes(element[2]).size, 4);
        }
        assert_int_equal(list, VALUE_NIL);
    }
    end(&heap, atoms);
}

static void leaves_what_has_survived(void **state) {
    struct heap heap;
    struct roots roots;
    struct atoms *atoms = begin(&heap, &roots);
    (void)state;
    roots.at[0] = heap_cons(&heap, value_of_small(1), VALUE_NIL);
    while (roots.collections < 1) {
        heap_cons(&heap, VALUE_NIL, VALUE_NIL);
        collect_when_due(&heap, &roots);
    }
    value survived = roots.at[0];
    while (roots.collections < 100) {
        heap_cons(&heap, VALUE_NIL, VALUE_NIL);
        collect_when_due(&heap, &roots);
    }
    assert_int_equal(roots.at[0], survived);
    end(&heap, atoms);
}

/* There is much live data and even more garbage. Only the live data counts against the limit. */
static void is_not_exhausted_by_what_nobody_needs(void **state) {
    struct heap heap;
    struct roots roots;
    struct atoms *atoms = begin(&heap, &roots);
    (void)state;
    while (heap.used < LIMIT / 4 * 3) {
        roots.at[0] = heap_cons(&heap, VALUE_NIL, roots.at[0]);
        collect_when_due(&heap, &roots);
    }
    for (size_t i = 0; i < 1000000 && !heap.exhausted; i++) {
        roots.at[1 + i % 8] = heap_cons(&heap, VALUE_NIL, VALUE_NIL);
        collect_when_due(&heap, &roots);
    }
    assert_false(heap.exhausted);
    end(&heap, atoms);
}

static void is_exhausted_by_what_is_needed(void **state) {
    struct heap heap;
    struct roots roots;
    struct atoms *atoms = begin(&heap, &roots);
    (void)state;
    for (size_t i = 0; i < LIMIT && !heap.exhausted; i++) {
        roots.at[0] = heap_tuple_of(&heap, roots.at[0], roots.at[0]);
        collect_when_due(&heap, &roots);
    }
    assert_true(heap.exhausted);
    assert_true(heap.used < LIMIT + LIMIT / 16);
    end(&heap, atoms);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(keeps_what_is_reached), cmocka_unit_test(leaves_what_has_survived),
                                       cmocka_unit_test(is_not_exhausted_by_what_nobody_needs),
                                       cmocka_unit_test(is_exhausted_by_what_is_needed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
