/* Types, order, numbers, tuples, lists and maps. A and B are any terms. */
#include "report.h"

/* Where a long has 64 bits, these are macros, and only a worker has them as functions. */
#ifdef enif_get_int64
#undef enif_get_int64
#undef enif_get_uint64
#undef enif_make_int64
#undef enif_make_uint64
__attribute__((weak)) __typeof__(enif_get_long) enif_get_int64;
__attribute__((weak)) __typeof__(enif_get_ulong) enif_get_uint64;
__attribute__((weak)) __typeof__(enif_make_long) enif_make_int64;
__attribute__((weak)) __typeof__(enif_make_ulong) enif_make_uint64;
#define OR_MACRO(function, macro) (function ? function : macro)
#else
#define OR_MACRO(function, macro) function
#endif

static void report_type(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a) {
    NUMBER(enif_term_type(env, a));
    TRUTH(enif_is_atom(env, a));
    TRUTH(enif_is_binary(env, a));
    TRUTH(enif_is_empty_list(env, a));
    TRUTH(enif_is_exception(env, a));
    TRUTH(enif_is_fun(env, a));
    TRUTH(enif_is_list(env, a));
    TRUTH(enif_is_map(env, a));
    TRUTH(enif_is_number(env, a));
    TRUTH(enif_is_pid(env, a));
    TRUTH(enif_is_port(env, a));
    TRUTH(enif_is_ref(env, a));
    TRUTH(enif_is_tuple(env, a));
}

static void report_numbers(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a) {
    int i;
    unsigned u;
    long l;
    unsigned long ul;
    ErlNifSInt64 i64;
    ErlNifUInt64 u64;
    double d;
    if (enif_get_int(env, a, &i))
        TERM(enif_make_int(env, i));
    if (enif_get_uint(env, a, &u))
        TERM(enif_make_uint(env, u));
    if (enif_get_long(env, a, &l))
        TERM(enif_make_long(env, l));
    if (enif_get_ulong(env, a, &ul))
        TERM(enif_make_ulong(env, ul));
    if (OR_MACRO(enif_get_int64, enif_get_long)(env, a, &i64))
        TERM(OR_MACRO(enif_make_int64, enif_make_long)(env, i64));
    if (OR_MACRO(enif_get_uint64, enif_get_ulong)(env, a, &u64))
        TERM(OR_MACRO(enif_make_uint64, enif_make_ulong)(env, u64));
    if (enif_get_double(env, a, &d)) {
        TERM(enif_make_double(env, -d));
        BYTES(&d, sizeof d);
    }
}

static void report_sequences(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    const ERL_NIF_TERM *elements;
    ERL_NIF_TERM head, tail, reversed;
    unsigned length;
    int arity;
    if (enif_get_tuple(env, a, &arity, &elements)) {
        TERM(enif_make_tuple_from_array(env, elements, (unsigned)arity));
        TERM(enif_make_list_from_array(env, elements, (unsigned)arity));
    }
    if (enif_get_list_cell(env, a, &head, &tail))
        TERM(enif_make_list(env, 3, head, tail, enif_make_list_cell(env, b, head)));
    if (enif_get_list_length(env, a, &length))
        NUMBER(length);
    if (enif_make_reverse_list(env, a, &reversed))
        TERM(reversed);
}

/* Only equal terms need equal internal hashes. Sizes and cache indexes are the implementation's own. */
static void report_measures(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    unsigned index;
    NUMBER(enif_hash(ERL_NIF_PHASH2, a, 7));
    if (enif_is_identical(a, b))
        TRUTH(enif_hash(ERL_NIF_INTERNAL_HASH, a, 7) == enif_hash(ERL_NIF_INTERNAL_HASH, b, 7));
    if (report->release < OTP_WITH_NIF_2_18)
        return;
    TRUTH(enif_term_size(enif_make_tuple2(env, a, b)) > enif_term_size(a));
    if (enif_is_atom(env, a))
        NUMBER(enif_term_size(a));
    NUMBER(enif_max_atom_cache_index());
    if (TRUTH(enif_get_atom_cache_index(env, a, &index)))
        TRUTH(index <= enif_max_atom_cache_index());
}

void report_terms(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    int order = enif_compare(a, b);
    NUMBER((order > 0) - (order < 0));
    TRUTH(enif_is_identical(a, b));
    TERM(enif_make_copy(env, a));
    report_type(report, env, a);
    report_numbers(report, env, a);
    report_sequences(report, env, a, b);
    report_measures(report, env, a, b);
}

static void report_pairs(struct report *report, ErlNifEnv *env, ERL_NIF_TERM map, ErlNifMapIteratorEntry entry) {
    ErlNifMapIterator iterator;
    ERL_NIF_TERM key, value;
    if (!TRUTH(enif_map_iterator_create(env, map, &iterator, entry)))
        return;
    while (enif_map_iterator_get_pair(env, &iterator, &key, &value)) {
        TERM(enif_make_tuple2(env, key, value));
        TRUTH(entry == ERL_NIF_MAP_ITERATOR_FIRST ? enif_map_iterator_next(env, &iterator) : enif_map_iterator_prev(env, &iterator));
    }
    TRUTH(enif_map_iterator_is_head(env, &iterator));
    TRUTH(enif_map_iterator_is_tail(env, &iterator));
    enif_map_iterator_destroy(env, &iterator);
}

void report_maps(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    ERL_NIF_TERM both[] = {a, b}, made, value;
    size_t size;
    if (enif_get_map_size(env, a, &size))
        NUMBER(size);
    if (enif_get_map_value(env, a, b, &value))
        TERM(value);
    if (TRUTH(enif_make_map_put(env, a, b, b, &made)))
        TERM(made);
    if (TRUTH(enif_make_map_update(env, a, b, b, &made)))
        TERM(made);
    if (TRUTH(enif_make_map_remove(env, a, b, &made)))
        TERM(made);
    if (TRUTH(enif_make_map_from_arrays(env, both, both, 2, &made)))
        TERM(made);
    if (enif_make_map_put(env, enif_make_new_map(env), a, a, &made) && enif_make_map_put(env, made, b, b, &made))
        TERM(made);
    report_pairs(report, env, a, ERL_NIF_MAP_ITERATOR_FIRST);
    report_pairs(report, env, a, ERL_NIF_MAP_ITERATOR_LAST);
}
