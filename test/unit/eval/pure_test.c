/* Which code may run on another node, and which must run here. */
#include "eval_fixture.h"

#include "eval/pure.h"

static struct bytes text(const char *s) {
    return bytes_of(s, strlen(s));
}

static void knows_functions_without_effects(void **state) {
    static const struct {
        const char *module, *function;
        size_t arity;
        bool pure;
    } CASES[] = {
        {"Elixir.String", "upcase", 1, true},
        {"Elixir.Date", "add", 2, true},
        {"Elixir.Date", "utc_today", 0, false},
        {"Elixir.DateTime", "utc_now", 1, false},
        {"Elixir.Kernel", "inspect", 2, true},
        {"Elixir.Kernel", "send", 2, false},
        {"Elixir.IO", "puts", 1, false},
        {"Elixir.IO", "iodata_to_binary", 1, true},
        {"Elixir.File", "read", 1, false},
        {"erlang", "+", 2, true},
        {"erlang", "-", 1, true},
        {"erlang", "--", 2, true},
        {"erlang", "node", 1, true},
        {"erlang", "node", 0, false},
        {"erlang", "exit", 1, true},
        {"erlang", "exit", 2, false},
        {"erlang", "apply", 2, true},
        {"erlang", "apply", 3, false},
        {"erlang", "self", 0, false},
        {"erlang", "a b", 0, false},
        {"lists", "map", 2, true},
        {"lists", "-helper-", 2, false},
        {"Elixir.MyApp.Error", "exception", 1, true},
        {"Elixir.MyApp", "__struct__", 0, true},
        {"Elixir.MyApp", "run", 1, false},
        {"Elixir.MyApp", "message", 1, false},
        {"Elixir.", "exception", 1, false},
        {"os", "cmd", 1, false},
        {"Elixir.Inspect.Opts", "default_inspect_fun", 0, true},
        {"Elixir.Inspect.Opts", "default_inspect_fun", 1, false},
        {"Elixir.Date", "__struct__", 0, true},
        {"Elixir.Kernel", "of_a_later_release", 1, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        if (pure_function(text(CASES[i].module), text(CASES[i].function), CASES[i].arity) != CASES[i].pure)
            print_error("%s:%s/%zu\n", CASES[i].module, CASES[i].function, CASES[i].arity);
        assert_int_equal(pure_function(text(CASES[i].module), text(CASES[i].function), CASES[i].arity), CASES[i].pure);
    }
}

#define BODY(form) "[{clause,1,[{var,1,'X'}],[],[" form "]}]"

static value fun_of(struct machine *m, const char *clauses) {
    hm_build *build = hm_build_new();
    char error[200];
    assert_int_equal(hm_term_parse(clauses, HM_SYNTAX_ERLANG, build, error, sizeof error), HM_OK);
    value fun = call_make_fun(m, terms_read(&m->heap, hm_build_term(build)), VALUE_NONE);
    hm_build_free(build);
    assert_true(fun != VALUE_NONE);
    return fun;
}

static void looks_into_funs(void **state) {
    static const struct {
        const char *clauses;
        bool pure;
    } CASES[] = {
        {BODY("{op,1,'*',{var,1,'X'},{integer,1,2}}"), true},
        {BODY("{op,1,'!',{var,1,'X'},{integer,1,2}}"), false},
        {BODY("{call,1,{atom,1,length},[{var,1,'X'}]}"), true},
        {BODY("{call,1,{atom,1,self},[]}"), false},
        {BODY("{call,1,{remote,1,{atom,1,lists},{atom,1,sum}},[{var,1,'X'}]}"), true},
        {BODY("{call,1,{remote,1,{atom,1,io},{atom,1,nl}},[]}"), false},
        {BODY("{call,1,{remote,1,{var,1,'X'},{atom,1,sum}},[]}"), false},
        {BODY("{call,1,{var,1,'X'},[]}"), true},
        {BODY("{tuple,1,[{'fun',1,{function,{atom,1,'Elixir.IO'},{atom,1,puts},{integer,1,1}}}]}"), false},
        {BODY("{tuple,1,[{'fun',1,{function,{atom,1,'Elixir.String'},{atom,1,length},{integer,1,1}}}]}"), true},
        {BODY("{'case',1,{var,1,'X'},[{clause,1,[{atom,1,a}],[],[{'receive',1,[{clause,1,[{var,1,'_'}],[],[{atom,1,a}]}]}]}]}"), false},
    };
    struct machine m;
    machine_init(&m, *state, &ROOMY, NULL);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        value fun = fun_of(&m, CASES[i].clauses);
        if (pure_fun(&m.heap, fun) != CASES[i].pure)
            print_error("%s\n", CASES[i].clauses);
        assert_int_equal(pure_fun(&m.heap, fun), CASES[i].pure);
    }
    machine_fini(&m);
}

/* Only the variables that a fun uses count, and what those have captured in turn. */
static void looks_at_what_they_captured(void **state) {
    struct machine m;
    machine_init(&m, *state, &ROOMY, NULL);
    value prints = fun_of(&m, BODY("{call,1,{remote,1,{atom,1,io},{atom,1,nl}},[]}"));
    m.env = env_bind(&m.heap, m.env, heap_atom(&m.heap, "F", 1), prints);
    assert_true(pure_fun(&m.heap, fun_of(&m, BODY("{var,1,'X'}"))));
    assert_false(pure_fun(&m.heap, fun_of(&m, BODY("{call,1,{var,1,'F'},[{var,1,'X'}]}"))));
    value list = heap_cons(&m.heap, value_of_small(1), heap_cons(&m.heap, prints, VALUE_NIL));
    m.env = env_bind(&m.heap, VALUE_NIL, heap_atom(&m.heap, "L", 1), list);
    assert_false(pure_fun(&m.heap, fun_of(&m, BODY("{var,1,'L'}"))));
    machine_fini(&m);
}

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

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(knows_functions_without_effects), cmocka_unit_test(looks_into_funs),
                                       cmocka_unit_test(looks_at_what_they_captured)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
