/* The machine's limits, waits and errors. What expressions come to is closures_test's. */
#include "eval_fixture.h"

static int setup(void **state) {
    struct library *library;
    assert_int_equal(library_new(&library), HM_OK);
    *state = library;
    return 0;
}

static int teardown(void **state) {
    library_free(*state);
    return 0;
}

static void begin(struct machine *m, const struct library *library, const struct machine_limits *limits,
                  const char *text) {
    hm_term fun = recorded_fun(text);
    machine_init(m, library, limits, NULL);
    machine_apply(m, terms_read(&m->heap, fun), VALUE_NIL);
    free((void *)(uintptr_t)fun.bytes);
}

#define FIBONACCI "fib = fn f, n -> if n < 2, do: n, else: f.(f, n - 1) + f.(f, n - 2) end; fib.(fib, 15)"
#define FACTORIAL "fact = fn f, n -> if n <= 1, do: 1, else: n * f.(f, n - 1) end; fact.(fact, 30)"

static void stops_after_its_slice(void **state) {
    struct machine m;
    unsigned slices = 1;
    begin(&m, *state, &ROOMY, FIBONACCI);
    while (machine_run(&m, 500) == MACHINE_BUSY)
        slices++;
    assert_true(slices > 20);
    assert_int_equal(m.result, value_of_small(610));
    machine_fini(&m);
}

static void ends_at_its_steps(void **state) {
    struct machine m;
    struct machine_limits few = ROOMY;
    few.steps = 3000;
    begin(&m, *state, &few, FIBONACCI);
    assert_int_equal(run_machine(&m), MACHINE_KILLED);
    assert_string_equal(m.limit, "steps");
    machine_fini(&m);
}

static value integer_of_size(struct machine *m, size_t size) {
    uint8_t bytes[8000];
    memset(bytes, 7, size);
    return heap_big(&m->heap, false, bytes, size);
}

static void large_integers_count_their_steps(void **state) {
    static const struct {
        const char *function;
        size_t first_bytes, second_bytes; /* 0: no such argument */
        uint64_t least_steps;
    } CALLS[] = {
        {"+", 8000, 1, 100},   {"-", 1, 8000, 100},    {"*", 8000, 1, 100},     {"*", 4000, 4000, 2000},
        {"div", 8000, 1, 100}, {"rem", 8000, 1, 100},  {"div", 8000, 9, 20000}, {"band", 8000, 1, 100},
        {"bor", 8000, 1, 100}, {"bxor", 8000, 1, 100}, {"bsl", 8000, 1, 100},   {"bsr", 8000, 1, 100},
        {"-", 8000, 0, 100},   {"bnot", 8000, 0, 100}, {"<", 8000, 8000, 100},  {"integer_to_binary", 8000, 0, 20000},
    };
    for (size_t i = 0; i < sizeof CALLS / sizeof *CALLS; i++) {
        struct machine m;
        machine_init(&m, *state, &ROOMY, NULL);
        value rest = CALLS[i].second_bytes ? heap_cons(&m.heap, integer_of_size(&m, CALLS[i].second_bytes), VALUE_NIL) : VALUE_NIL;
        value arguments = heap_cons(&m.heap, integer_of_size(&m, CALLS[i].first_bytes), rest);
        machine_call(&m, A(erlang), heap_atom(&m.heap, CALLS[i].function, strlen(CALLS[i].function)), arguments);
        assert_int_equal(run_machine(&m), MACHINE_VALUE);
        assert_true(m.steps >= CALLS[i].least_steps);
        machine_fini(&m);
    }
}

static void ends_at_its_memory(void **state) {
    struct machine m;
    struct machine_limits little = ROOMY;
    little.memory_bytes = 16 << 10;
    begin(&m, *state, &little, FACTORIAL);
    assert_int_equal(run_machine(&m), MACHINE_KILLED);
    assert_string_equal(m.limit, "memory");
    machine_fini(&m);
}

/* All evaluations of a node share one budget, and give back what they had. */
static void shares_a_budget(void **state) {
    struct heap_budget budget = {.limit = 100 << 10};
    struct machine m;
    hm_term fun = recorded_fun("1 + 1");
    machine_init(&m, *state, &ROOMY, &budget);
    machine_apply(&m, terms_read(&m.heap, fun), VALUE_NIL);
    assert_int_equal(run_machine(&m), MACHINE_VALUE);
    assert_true(budget.used > 0);
    for (int i = 0; i < 100000; i++)
        heap_cons(&m.heap, VALUE_NIL, VALUE_NIL);
    assert_true(m.heap.exhausted);
    assert_true(budget.used <= budget.limit);
    machine_fini(&m);
    assert_int_equal(budget.used, 0);
    free((void *)(uintptr_t)fun.bytes);
}

static void too_deep_is_an_error(void **state) {
    struct machine m;
    struct machine_limits flat = ROOMY;
    flat.depth = 40;
    begin(&m, *state, &flat, FACTORIAL);
    assert_int_equal(run_machine(&m), MACHINE_RAISED);
    assert_true(m.class == A(error) && m.reason == A(system_limit));
    machine_fini(&m);
}

static void collects_what_nothing_reaches(void **state) {
    struct machine m;
    begin(&m, *state, &ROOMY, "Enum.reduce(1..100, 0, &+/2)");
    value kept = heap_tuple_of(&m.heap, heap_text(&m.heap, "kept"), value_of_small(1));
    m.dictionary = kept;
    for (int i = 0; i < 20000; i++)
        heap_tuple_of(&m.heap, kept, kept);
    size_t before = m.heap.used;
    assert_int_equal(run_machine(&m), MACHINE_VALUE);
    assert_int_equal(m.result, value_of_small(5050));
    assert_true(m.heap.used < before / 4);
    assert_true(value_is_tuple(m.dictionary) && value_bytes(value_words(m.dictionary)[0]).size == 4);
    machine_fini(&m);
}

/* In one step, which costs as many as it takes time. */
static void sorts_in_few_steps(void **state) {
    enum { COUNT = 50000 };
    struct machine m;
    machine_init(&m, *state, &ROOMY, NULL);
    value list = VALUE_NIL;
    for (int64_t i = 0; i < COUNT; i++)
        list = heap_cons(&m.heap, value_of_small(i * 17 % 50021), list);
    machine_call(&m, heap_atom(&m.heap, "lists", 5), heap_atom(&m.heap, "sort", 4), heap_cons(&m.heap, list, VALUE_NIL));
    assert_int_equal(run_machine(&m), MACHINE_VALUE);
    assert_int_equal(value_list_length(m.result), COUNT);
    for (list = m.result; value_is_cons(value_tail(list)); list = value_tail(list))
        assert_true(value_small(value_head(list)) < value_small(value_head(value_tail(list))));
    assert_true(m.steps < COUNT);
    machine_fini(&m);
}

/* Returns `count` elements, which take turns among three lists that differ only after `width` numbers. */
static value rows_new(struct heap *heap, size_t count, int64_t width) {
    value rows[3], list = VALUE_NIL;
    for (int64_t row = 0; row < 3; row++) {
        rows[row] = heap_cons(heap, value_of_small(row), VALUE_NIL);
        for (int64_t i = 0; i < width; i++)
            rows[row] = heap_cons(heap, value_of_small(i), rows[row]);
    }
    for (size_t i = 0; i < count; i++)
        list = heap_cons(heap, rows[i % 3], list);
    return list;
}

static void counting_elements_yields_and_pays_for_comparisons(void **state) {
    enum { COUNT = 3000, WIDTH = 6400, SLICE = 1000 };
    for (int subtracts = 0; subtracts < 2; subtracts++) {
        struct machine m;
        machine_init(&m, *state, &ROOMY, NULL);
        value arguments = heap_cons(&m.heap, rows_new(&m.heap, COUNT, WIDTH), VALUE_NIL);
        if (subtracts)
            machine_call(&m, A(erlang), heap_atom(&m.heap, "--", 2), heap_cons(&m.heap, rows_new(&m.heap, 1, WIDTH), arguments));
        else
            machine_call(&m, heap_atom(&m.heap, "Elixir.Enum", 11), heap_atom(&m.heap, "frequencies", 11), arguments);
        unsigned slices = 1;
        enum machine_status status;
        while ((status = machine_run(&m, SLICE)) == MACHINE_BUSY)
            slices++;
        assert_int_equal(status, MACHINE_VALUE);
        assert_true(slices > COUNT / 10);
        assert_true(m.steps > COUNT * WIDTH / 64);
        machine_fini(&m);
    }
}

/* {receive, ...} as forms of our own: waits, looks at what comes, keeps what it does not want. */
static value wait_form(struct heap *heap) {
    struct hm_build *build = hm_build_new();
    char error[200];
    const char *text = "[{clause,1,[],[],[{'receive',1,[{clause,1,[{tuple,1,[{atom,1,wanted},{var,1,'X'}]}],["
                       "],[{var,1,'X'}]}],"
                       "{integer,1,50},[{atom,1,late}]}]}]";
    assert_int_equal(hm_term_parse(text, HM_SYNTAX_ERLANG, build, error, sizeof error), HM_OK);
    value form = terms_read(heap, hm_build_term(build));
    hm_build_free(build);
    return form;
}

static void deliver(struct machine *m, const char *text) {
    hm_build *build = hm_build_new();
    char error[200];
    assert_int_equal(hm_term_parse(text, HM_SYNTAX_ERLANG, build, error, sizeof error), HM_OK);
    assert_true(machine_deliver(m, hm_build_term(build)));
    hm_build_free(build);
}

static void begin_waiting(struct machine *m, const struct library *library) {
    machine_init(m, library, &ROOMY, NULL);
    m->env = VALUE_NIL;
    value fun = call_make_fun(m, wait_form(&m->heap), VALUE_NONE);
    assert_true(fun != VALUE_NONE);
    machine_apply(m, fun, VALUE_NIL);
    assert_int_equal(run_machine(m), MACHINE_WAITING);
    assert_int_equal(m->wait_ms, 50);
}

static void waits_for_what_matches(void **state) {
    struct machine m;
    begin_waiting(&m, *state);
    deliver(&m, "other");
    assert_int_equal(run_machine(&m), MACHINE_WAITING);
    deliver(&m, "{wanted, [1]}");
    assert_int_equal(run_machine(&m), MACHINE_VALUE);
    assert_true(value_is_cons(m.result));
    assert_int_equal(m.mail_count, 1);
    machine_fini(&m);
}

static void times_out(void **state) {
    struct machine m;
    begin_waiting(&m, *state);
    deliver(&m, "other");
    machine_timeout(&m);
    assert_int_equal(run_machine(&m), MACHINE_VALUE);
    assert_true(value_is_atom_text(&m.heap, m.result, "late"));
    machine_fini(&m);
}

/* Forms that are none, one for each kind of place. */
static void bad_forms_are_errors(void **state) {
    static const char *const FORMS[] = {
        "x",
        "[]",
        "[x]",
        "[{clause,1,[],[],[]}]",
        "[{clause,1,[],[],[x]}]",
        "[{clause,1,[],[],[{call,1,2,3}]}]",
        "[{clause,1,[],[],[{match,1,{foo},{integer,1,1}}]}]",
        "[{clause,1,[],[],[{bin,1,[x]}]}]",
        "[{clause,1,[],[],[{'case',1,{integer,1,1},[x]}]}]",
        "[{clause,1,[],[],[{'try',1,[{atom,1,a}],x,y,z}]}]",
        "[{clause,1,[],[],[{'receive',1,x,{integer,1,0},y}]}]",
        "[{clause,1,[],[],[{lc,1,{var,1,'X'},[{generate,1,x,{string,1,\"a\"}}|y]}]}]",
        "[{clause,1,[],[],[{map,1,[{map_field_assoc,1}]}]}]",
        "[{clause,1,[],[],[{'fun',1,{clauses,[]}}]}]",
        "[{clause,1,[],[],[{op,1,'+',{integer,1,x},{integer,1,2}}]}]",
        "[{clause,1,[],[],[{tuple,1,[{integer,1,1}|x]}]}]"};
    for (size_t i = 0; i < sizeof FORMS / sizeof *FORMS; i++) {
        struct machine m;
        hm_build *build = hm_build_new();
        char error[200];
        machine_init(&m, *state, &ROOMY, NULL);
        assert_int_equal(hm_term_parse(FORMS[i], HM_SYNTAX_ERLANG, build, error, sizeof error), HM_OK);
        value *object = heap_object(&m.heap, KIND_FUN, FUN_FIELDS);
        assert_non_null(object);
        object[1 + FUN_ARITY] = value_of_small(0);
        object[1 + FUN_CLAUSES] = terms_read(&m.heap, hm_build_term(build));
        object[1 + FUN_ENV] = VALUE_NIL;
        object[1 + FUN_NAME] = object[1 + FUN_SOURCE] = VALUE_NONE;
        machine_apply(&m, (value)(uintptr_t)object, VALUE_NIL);
        assert_int_equal(run_machine(&m), MACHINE_RAISED);
        machine_fini(&m);
        hm_build_free(build);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stops_after_its_slice),  cmocka_unit_test(ends_at_its_steps),
        cmocka_unit_test(ends_at_its_memory),     cmocka_unit_test(shares_a_budget),
        cmocka_unit_test(too_deep_is_an_error),   cmocka_unit_test(collects_what_nothing_reaches),
        cmocka_unit_test(waits_for_what_matches), cmocka_unit_test(times_out),
        cmocka_unit_test(bad_forms_are_errors),   cmocka_unit_test(sorts_in_few_steps),
        cmocka_unit_test(large_integers_count_their_steps),
        cmocka_unit_test(counting_elements_yields_and_pays_for_comparisons),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
