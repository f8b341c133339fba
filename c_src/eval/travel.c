#include "eval/travel.h"

#include <stdio.h>

#include "eval/pure.h"
#include "node/node.h"
#include "node/process.h"

static value named(struct machine *m, const char *text) {
    return heap_atom(&m->heap, text, strlen(text));
}

static value variable(struct machine *m, const char *name) {
    return heap_tuple_of(&m->heap, A(var), value_of_small(0), named(m, name));
}

/* Builds the proxy fun(A1, A2 ...) -> As = [A1, A2 ...], Body end. The body comes from library/here.erl. */
static value proxy_clauses(struct machine *m, size_t arity) {
    const struct library_function *run = library_find(m->library, named(m, "$here"), named(m, "run"), 1);
    value zero = value_of_small(0), patterns = VALUE_NIL, list = heap_tuple_of(&m->heap, A(nil), zero);
    char name[24];
    for (size_t i = arity; i > 0; i--) {
        snprintf(name, sizeof name, "A%zu", i);
        value argument = variable(m, name);
        patterns = heap_cons(&m->heap, argument, patterns);
        list = heap_tuple_of(&m->heap, A(cons), zero, argument, list);
    }
    value body = form_part(value_head(run->clauses), 4), match = heap_tuple_of(&m->heap, A(match), zero, variable(m, "As"), list);
    body = heap_cons(&m->heap, value_head(body), heap_cons(&m->heap, match, value_tail(body)));
    return heap_cons(&m->heap, heap_tuple_of(&m->heap, A(clause), zero, patterns, VALUE_NIL, body), VALUE_NIL);
}

static value make_proxy(struct machine *m, value fun, size_t arity) {
    struct bytes node = node_name_bytes(m->self->node->name);
    value env = m->env;
    m->env = env_bind(&m->heap, VALUE_NIL, named(m, "F"), fun);
    m->env = env_bind(&m->heap, m->env, named(m, "N"), heap_atom(&m->heap, (const char *)node.at, node.size));
    value made = call_make_fun(m, proxy_clauses(m, arity), VALUE_NONE);
    m->env = env;
    return made;
}

/* Whether the form is the call that `x.field' makes if x is a module instead of a map. That is X:field(), or no_parens_remote since Elixir 1.15. */
static bool is_field_or_call(const struct machine *m, value form) {
    value what = form_part(form, 2);
    if (!form_is(form, A(call), 4) || !form_is(what, A(remote), 4) || !form_is(form_part(what, 3), A(atom), 3))
        return false;
    return (form_is(form_part(what, 2), A(var), 3) && form_part(form, 3) == VALUE_NIL) ||
           value_is_atom_text(&m->heap, form_part(form_part(what, 3), 2), "no_parens_remote");
}

/* This variable is bound to a proxy for fun erlang:apply/3. */
static const char APPLY[] = "$apply";

/* Rewrites a call so that it runs on this node. */
static value called_here(struct machine *m, value form) {
    value zero = value_of_small(0), what = form_part(form, 2), list = heap_tuple_of(&m->heap, A(nil), zero);
    for (value rest = heap_reverse(&m->heap, form_part(form, 3), VALUE_NIL); value_is_cons(rest); rest = value_tail(rest))
        list = heap_tuple_of(&m->heap, A(cons), zero, value_head(rest), list);
    const value arguments[] = {form_part(what, 2), form_part(what, 3), list};
    return heap_tuple_of(&m->heap, A(call), zero, variable(m, APPLY), heap_list(&m->heap, 3, arguments, VALUE_NIL));
}

/* Returns the forms with each such call rewritten by called_here. Goes as deep as pure_fun does. */
static value with_calls_here(struct machine *m, value form, unsigned depth) {
    if (is_field_or_call(m, form))
        return called_here(m, form);
    if (depth > VALUE_DEPTH || (!value_is_cons(form) && !value_is_tuple(form)))
        return form;
    if (value_is_cons(form)) {
        value list = VALUE_NIL;
        for (; value_is_cons(form); form = value_tail(form))
            list = heap_cons(&m->heap, with_calls_here(m, value_head(form), depth + 1), list);
        return heap_reverse(&m->heap, list, form);
    }
    value copy = heap_tuple(&m->heap, value_size(form), value_words(form));
    for (size_t i = 0; value_is_tuple(copy) && i < value_size(copy); i++)
        value_words(copy)[i] = with_calls_here(m, value_words(copy)[i], depth + 1);
    return copy;
}

static value reads_fields(struct machine *m, value fun) {
    value *copy = heap_object(&m->heap, KIND_FUN, FUN_FIELDS);
    if (!copy)
        return VALUE_NONE;
    memcpy(copy + 1, value_words(fun), FUN_FIELDS * sizeof *copy);
    value apply = make_proxy(m, heap_export(&m->heap, A(erlang), A(apply), value_of_small(3)), 3);
    copy[1 + FUN_ENV] = env_bind(&m->heap, copy[1 + FUN_ENV], named(m, APPLY), apply);
    copy[1 + FUN_CLAUSES] = with_calls_here(m, value_words(fun)[FUN_CLAUSES], 0);
    copy[1 + FUN_SOURCE] = VALUE_NONE;
    return pure_fun(&m->heap, (value)(uintptr_t)copy) ? (value)(uintptr_t)copy : VALUE_NONE;
}

value travel_fun(void *machine, value fun) {
    struct machine *m = machine;
    const value *words = value_words(fun);
    if (pure_fun(&m->heap, fun))
        return fun;
    if (value_is(fun, KIND_EXT) || !m->origin) /* an encoded fun has its captured values in its bytes */
        return VALUE_NONE;
    value reads = value_is(fun, KIND_FUN) ? reads_fields(m, fun) : VALUE_NONE;
    return reads ? reads : make_proxy(m, fun, (size_t)value_small(value_is(fun, KIND_FUN) ? words[FUN_ARITY] : words[2]));
}
