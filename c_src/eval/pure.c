#include "eval/pure.h"

#include <stdio.h>

#include "etf/view.h"
#include "eval/machine.h"
#include "eval/map.h"
#include "eval/terms.h"

/* functions: NULL for all of the module; "-" and a blank: all but these; else these only. Each stands between blanks, where it
 * matters with its arity. */
static const struct {
    const char *module, *functions;
} PURE[] = {
    {"Elixir.Access", NULL},
    {"Elixir.Atom", NULL},
    {"Elixir.Base", NULL},
    {"Elixir.Bitwise", NULL},
    {"Elixir.Calendar", NULL},
    {"Elixir.Calendar.ISO", NULL},
    {"Elixir.Code", " format_string! string_to_quoted string_to_quoted! "},
    {"Elixir.Collectable", NULL},
    {"Elixir.Collectable.List", NULL}, /* whose fun `for' calls */
    {"Elixir.Date", "- utc_today "},
    {"Elixir.Date.Range", NULL},
    {"Elixir.DateTime", "- utc_now now now! "},
    {"Elixir.Duration", NULL},
    {"Elixir.Enum", "- random shuffle take_random "},
    {"Elixir.Enumerable", NULL},
    {"Elixir.Exception", "- format_stacktrace/0 "},
    {"Elixir.Float", NULL},
    {"Elixir.Function", "- capture "},
    {"Elixir.Inspect", NULL},
    {"Elixir.Inspect.Algebra", NULL},
    {"Elixir.Inspect.Opts", NULL},
    {"Elixir.Integer", NULL},
    {"Elixir.IO", " chardata_to_string iodata_length iodata_to_binary "},
    {"Elixir.IO.ANSI", NULL},
    {"Elixir.JSON", NULL},
    {"Elixir.Kernel", "- apply dbg exit/1 function_exported? macro_exported? make_ref node self send spawn spawn_link spawn_monitor "},
    {"Elixir.Kernel.Utils", NULL},
    {"Elixir.Keyword", NULL},
    {"Elixir.List", NULL},
    {"Elixir.List.Chars", NULL},
    {"Elixir.Macro", NULL},
    {"Elixir.Map", NULL},
    {"Elixir.MapSet", NULL},
    {"Elixir.Module", " concat safe_concat split "},
    {"Elixir.NaiveDateTime", "- utc_now local_now "},
    {"Elixir.OptionParser", NULL},
    {"Elixir.Path", "- absname expand relative_to_cwd safe_relative safe_relative_to wildcard "},
    {"Elixir.Range", NULL},
    {"Elixir.Regex", NULL},
    {"Elixir.Stream", NULL},
    {"Elixir.Stream.Reducers", NULL},
    {"Elixir.String", NULL},
    {"Elixir.String.Chars", NULL},
    {"Elixir.System", " build_info convert_time_unit version "},
    {"Elixir.Time", "- utc_now "},
    {"Elixir.Tuple", NULL},
    {"Elixir.URI", NULL},
    {"Elixir.Version", NULL},
    {"Elixir.Version.Requirement", NULL},
    {"array", NULL},
    {"base64", NULL},
    {"binary", NULL},
    {"calendar", "- local_time local_time_to_universal_time local_time_to_universal_time_dst now_to_local_time "
                 "system_time_to_local_time system_time_to_rfc3339 universal_time universal_time_to_local_time "},
    {"crypto", " exor hash hash_equals mac strong_rand_bytes "},
    {"dict", NULL},
    {"elixir_quote", NULL},
    {"erl_anno", NULL},
    {"erl_parse", NULL},
    {"erl_pp", NULL},
    {"erl_scan", NULL},
    {"erlang",
     " + - * / div rem band bor bxor bnot bsl bsr == /= =:= =/= < > =< >= ++ -- and or xor not abs adler32 adler32_combine "
     "append_element apply/2 atom_to_binary atom_to_list binary_part binary_to_atom binary_to_existing_atom binary_to_float "
     "binary_to_integer binary_to_list binary_to_term bit_size bitstring_to_list byte_size ceil convert_time_unit crc32 crc32_combine "
     "delete_element element error exit/1 external_size float float_to_binary float_to_list floor fun_info function_exported hd insert_element "
     "integer_to_binary integer_to_list iolist_size iolist_to_binary iolist_to_iovec is_atom is_binary is_bitstring is_boolean "
     "is_float is_function is_integer is_list is_map is_map_key is_number is_pid is_port is_record is_reference is_tuple length "
     "list_to_atom list_to_binary list_to_bitstring list_to_existing_atom list_to_float list_to_integer list_to_tuple "
     "make_tuple map_get map_size max md5 md5_final md5_init md5_update min node/1 phash phash2 raise round setelement size "
     "split_binary term_to_binary term_to_iovec throw tl trunc tuple_size tuple_to_list "},
    /* runs there what it is told to, wherever it is called */
    {"erpc", " call/4 call/5 "},
    {"filename", "- absname absname_join basedir find_src safe_relative_path "},
    {"gb_sets", NULL},
    {"gb_trees", NULL},
    {"inet", " is_ip_address is_ipv4_address is_ipv6_address ntoa parse_address parse_ipv4_address parse_ipv6_address parse_strict_address "},
    {"io_lib", NULL},
    {"json", NULL},
    {"lists", NULL},
    {"maps", NULL},
    {"math", NULL},
    {"orddict", NULL},
    {"ordsets", NULL},
    {"proplists", NULL},
    {"queue", NULL},
    {"rand", " fun bytes_s export_seed_s jump normal_s seed_s uniform_real_s uniform_s "},
    {"re", NULL},
    {"sets", NULL},
    {"sofs", NULL},
    {"string", NULL},
    {"timer", " hms hours minutes now_diff seconds "},
    {"unicode", NULL},
    {"uri_string", NULL},
    {"zlib", " compress gunzip gzip uncompress unzip zip "},
};

static bool is_listed(const char *functions, struct bytes function, size_t arity) {
    char name[HM_ATOM_BYTES + 24];
    if (function.size > HM_ATOM_BYTES || memchr(function.at, ' ', function.size))
        return false;
    snprintf(name, sizeof name, " %.*s ", (int)function.size, (const char *)function.at);
    if (strstr(functions, name))
        return true;
    snprintf(name, sizeof name, " %.*s/%zu ", (int)function.size, (const char *)function.at, arity);
    return strstr(functions, name) != NULL;
}

static bool is_text(struct bytes bytes, const char *text) {
    return bytes_equal(bytes, bytes_of(text, strlen(text)));
}

static const char ELIXIR[] = "Elixir.";

/* What every struct and exception of an application has, and nobody gives an effect. */
static bool is_of_struct(struct bytes module, struct bytes function, size_t arity) {
    return module.size > sizeof ELIXIR && memcmp(module.at, ELIXIR, sizeof ELIXIR - 1) == 0 &&
           ((arity <= 1 && is_text(function, "__struct__")) || (arity == 1 && is_text(function, "exception")));
}

/* A name that scripts/make-library gave to what a module of eval/library keeps to itself. */
static bool is_own_helper(struct bytes function) {
    return function.size > 2 && function.at[0] == '-' && function.at[function.size - 1] == '-';
}

bool pure_function(struct bytes module, struct bytes function, size_t arity) {
    if (is_own_helper(function))
        return false;
    for (size_t i = 0; i < sizeof PURE / sizeof *PURE; i++)
        if (is_text(module, PURE[i].module)) {
            const char *functions = PURE[i].functions;
            return !functions || (functions[0] == '-' ? !is_listed(functions + 1, function, arity) : is_listed(functions, function, arity));
        }
    return is_of_struct(module, function, arity);
}

bool pure_function_calls(struct bytes module, struct bytes function) {
    return (!is_text(module, "erlang") || is_text(function, "apply")) && !is_text(module, "io_lib") && !is_text(module, "Elixir.Function") &&
           !is_text(module, "Elixir.Exception") && !is_text(function, "inspect");
}

/* ---- funs ---- */

static bool is_pure(struct heap *heap, value v, unsigned depth);
static bool is_pure_form(struct heap *heap, value form, unsigned depth);

static bool is_pure_call(const struct heap *heap, value module, value function, size_t arity) {
    return value_is_atom(module) && value_is_atom(function) &&
           pure_function(value_atom_text(heap, module), value_atom_text(heap, function), arity);
}

/* {call, _, Function, Arguments}, whose parts are looked at like those of any form. */
static bool calls_pure(const struct heap *heap, value what, value arguments) {
    long arity = value_list_length(arguments);
    if (arity < 0)
        return false;
    if (form_is(what, A(atom), 3))
        return is_pure_call(heap, A(erlang), form_part(what, 2), (size_t)arity);
    if (!form_is(what, A(remote), 4))
        return true; /* a fun, which is in the environment or among the arguments, or made here */
    value module = form_part(what, 2), function = form_part(what, 3);
    return form_is(module, A(atom), 3) && form_is(function, A(atom), 3) &&
           is_pure_call(heap, form_part(module, 2), form_part(function, 2), (size_t)arity);
}

/* {function, M, F, A} or, for a function of erlang, {function, F, A} */
static bool refers_pure(const struct heap *heap, value body) {
    bool remote = form_is(body, A(function), 4);
    value module = remote ? form_part(body, 1) : A(erlang), function = form_part(body, remote ? 2 : 1), arity = form_part(body, remote ? 3 : 2);
    if (remote) {
        if (!form_is(module, A(atom), 3) || !form_is(function, A(atom), 3) || !form_is(arity, A(integer), 3))
            return false;
        module = form_part(module, 2);
        function = form_part(function, 2);
        arity = form_part(arity, 2);
    }
    return value_is_small(arity) && is_pure_call(heap, module, function, (size_t)value_small(arity));
}

static bool is_pure_form(struct heap *heap, value form, unsigned depth) {
    if (depth > VALUE_DEPTH)
        return false;
    for (; value_is_cons(form); form = value_tail(form))
        if (!is_pure_form(heap, value_head(form), depth + 1))
            return false;
    if (!value_is_tuple(form))
        return true;
    value tag = form_tag(form), body = form_part(form, 2);
    if (tag == A(receive) || (tag == A(op) && value_is_atom_text(heap, body, "!")))
        return false;
    if (tag == A(value))
        return is_pure(heap, body, depth + 1);
    if (form_is(form, A(call), 4) && !calls_pure(heap, body, form_part(form, 3)))
        return false;
    if (form_is(form, A(fun), 3) && form_tag(body) == A(function))
        return refers_pure(heap, body);
    for (size_t i = 0; i < value_size(form); i++)
        if (!is_pure_form(heap, value_words(form)[i], depth + 1))
            return false;
    return true;
}

/* Its body begins with the atom $here (library/here.erl). */
static bool is_stand_in(const struct heap *heap, value clauses) {
    value body = value_is_cons(clauses) ? form_part(value_head(clauses), 4) : VALUE_NONE;
    value first = value_is(body, KIND_CONS) ? value_head(body) : VALUE_NONE;
    return form_is(first, A(atom), 3) && value_is_atom_text(heap, form_part(first, 2), "$here");
}

static bool is_pure_closure(struct heap *heap, value fun, unsigned depth) {
    const value *fields = value_words(fun);
    if (is_stand_in(heap, fields[FUN_CLAUSES]))
        return true;
    for (value e = fields[FUN_ENV]; value_is(e, KIND_ENV); e = value_words(e)[2])
        if (terms_is_captured(heap, fun, e) && !is_pure(heap, value_words(e)[1], depth))
            return false;
    return is_pure_form(heap, fields[FUN_CLAUSES], depth);
}

/* A fun of a compiled module: one that Stream or Access made, say. */
static bool is_pure_compiled(struct heap *heap, value v, unsigned depth) {
    struct fun fun;
    char room[2 * 255];
    if (!view_fun(value_ext(v).bytes, &fun) || !pure_function(view_atom_utf8(fun.module, room), bytes_of("fun", 3), 0))
        return false;
    const uint8_t *at = fun.free_variables;
    for (uint32_t i = 0; i < fun.free_count; i++) {
        const uint8_t *next = view_skip(at);
        if (!is_pure(heap, terms_read(heap, (hm_term){at, (size_t)(next - at)}), depth))
            return false;
        at = next;
    }
    return true;
}

static value field(struct heap *heap, value map, const char *key) {
    return map_get(heap, map, heap_atom(heap, key, strlen(key)));
}

bool pure_is_spent_regex(struct heap *heap, value v) {
    value module = value_is_map(v) ? field(heap, v, "__struct__") : VALUE_NONE;
    value pattern = module && value_is_atom_text(heap, module, "Elixir.Regex") ? field(heap, v, "re_pattern") : VALUE_NONE;
    return value_is_tuple(pattern) && value_size(pattern) == 5 &&
           (value_is_ext(value_words(pattern)[4], HM_TYPE_REFERENCE) || value_is_atom_text(heap, value_words(pattern)[0], "re_exported_pattern"));
}

static bool is_pure(struct heap *heap, value v, unsigned depth) {
    if (depth > VALUE_DEPTH)
        return false;
    for (; value_is_cons(v); v = value_tail(v))
        if (value_is_object(value_head(v)) && !is_pure(heap, value_head(v), depth + 1))
            return false;
    if (!value_is_object(v))
        return true;
    const value *words = value_words(v);
    switch (value_kind(v)) {
    case KIND_TUPLE:
    case KIND_MAP:
        if (pure_is_spent_regex(heap, v))
            return false;
        for (size_t i = 0; i < value_size(v); i++)
            if (value_is_object(words[i]) && !is_pure(heap, words[i], depth + 1))
                return false;
        return true;
    case KIND_FUN: return is_pure_closure(heap, v, depth + 1);
    case KIND_EXPORT: return value_is_small(words[2]) && is_pure_call(heap, words[0], words[1], (size_t)value_small(words[2]));
    case KIND_EXT: return !value_is_fun(v) || is_pure_compiled(heap, v, depth + 1);
    default: return true;
    }
}

bool pure_fun(struct heap *heap, value fun) {
    return is_pure(heap, fun, 0);
}
