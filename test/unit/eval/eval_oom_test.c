/* Each allocation of an evaluation fails once: it ends as killed or with an error, or does not notice. */
#include "eval_fixture.h"
#include "support/alloc.h"

static hm_term fun;

static int scenario(void) {
    struct library *library;
    struct machine m;
    int error = library_new(&library);
    if (error != HM_OK)
        return error;
    machine_init(&m, library, &ROOMY, NULL);
    machine_apply(&m, terms_read(&m.heap, fun), VALUE_NIL);
    enum machine_status status = run_machine(&m);
    hm_build *build = hm_build_new();
    if (status == MACHINE_VALUE && build)
        error = terms_write(&m.heap, build, m.result, m.origin);
    else
        error = HM_ENOMEM;
    hm_build_free(build);
    machine_fini(&m);
    library_free(library);
    return error;
}

/* The library's own allocations are thousands and alike: those of the first hundred and of the evaluation are
 * tried. */
static void every_allocation_may_fail(void **state) {
    static const char *const TEXTS[] = {
        "1..10 |> Enum.filter(&(&1 > 5)) |> Enum.map(fn x -> x * x end) |> Enum.reduce(0, fn x, a -> a + x end)",
        "Enum.sort_by([\"ccc\", \"a\", \"bb\"], &String.length/1)",
        "123456789012345678901234567890 * 987654321098765432109876543210",
        "Enum.map_join([1, 2], \"-\", &(&1 * 2))", "f = fn x -> fn y -> x + y end end; f.(1).(2)"};
    (void)state;
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++) {
        fun = recorded_fun(TEXTS[i]);
        alloc_fail_at(1 << 30);
        assert_int_equal(scenario(), HM_OK);
        long all = alloc_count(), first = i == 0 ? 0 : all - 120;
        alloc_fail_never();
        for (long n = first < 0 ? 0 : first; n < all; n++) {
            if (n == 100 && all - 200 > n)
                n = all - 200;
            alloc_fail_at(n);
            scenario();
            alloc_fail_never();
        }
        free((void *)(uintptr_t)fun.bytes);
    }
}

/* Runs `steps` steps, and then one with at most `room_bytes` of heap. Returns false if the fun has fewer steps. */
static bool run_out_of_heap(struct library *library, int steps, ptrdiff_t room_bytes) {
    struct machine m;
    bool is_busy = true;
    machine_init(&m, library, &ROOMY, NULL);
    machine_apply(&m, terms_read(&m.heap, fun), VALUE_NIL);
    while (is_busy && steps-- > 0)
        is_busy = machine_run(&m, 1) == MACHINE_BUSY;
    if (is_busy) {
        m.heap.limit = m.heap.used;
        if (m.heap.end - m.heap.at > room_bytes)
            m.heap.end = m.heap.at + room_bytes;
        if (machine_run(&m, 1) == MACHINE_KILLED)
            assert_string_equal(m.limit, "memory");
    }
    machine_fini(&m);
    return is_busy;
}

static void exhaust_each_fun(const struct golden *golden, void *library) {
    struct hm_list list;
    hm_term rows, row, parts[3];
    assert_int_equal(hm_term_check(golden->bytes, golden->size, true, NULL, &rows), HM_OK);
    assert_true(hm_list_begin(rows, &list));
    while (hm_list_next(&list, &row)) {
        assert_true(hm_tuple_elements(row, 3, parts));
        fun = parts[1];
        for (ptrdiff_t room_bytes = 0; room_bytes <= 72; room_bytes += 24)
            for (int steps = 0; steps < 30 && run_out_of_heap(library, steps, room_bytes); steps++)
                continue;
    }
}

/* The heap allocates whole chunks, so a failing malloc reaches only a few of the steps. */
static void the_heap_may_run_out_in_every_step(void **state) {
    struct library *library;
    (void)state;
    assert_int_equal(library_new(&library), HM_OK);
    golden_each("closures", ".bin", exhaust_each_fun, library);
    library_free(library);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_allocation_may_fail),
                                       cmocka_unit_test(the_heap_may_run_out_in_every_step)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
