/* Reports what the term functions of erl_nif.h say about two terms, for src/terms_nif.erl. worker_nif_terms_SUITE compares a worker with the VM. */
#include <string.h>

#include <erl_nif.h>

struct report {
    ErlNifEnv *env;
    ERL_NIF_TERM facts;
};

static void note(struct report *report, const char *name, ERL_NIF_TERM value) {
    enif_make_map_put(report->env, report->facts, enif_make_atom(report->env, name), value, &report->facts);
}

static void note_number(struct report *report, const char *name, long value) {
    note(report, name, enif_make_long(report->env, value));
}

static void note_conversions(struct report *report, ERL_NIF_TERM term) {
    ErlNifEnv *env = report->env;
    long number;
    unsigned long positive;
    unsigned length;
    ErlNifBinary flat;
    ERL_NIF_TERM made;
    char text[4];
    if (enif_get_long(env, term, &number))
        note_number(report, "long", number);
    if (enif_get_ulong(env, term, &positive))
        note(report, "ulong", enif_make_ulong(env, positive));
    if (enif_get_list_length(env, term, &length) && enif_make_reverse_list(env, term, &made))
        note(report, "list", enif_make_tuple2(env, enif_make_uint(env, length), made));
    if (enif_inspect_iolist_as_binary(env, term, &flat)) {
        memcpy(enif_make_new_binary(env, flat.size, &made), flat.data, flat.size);
        note(report, "iolist", made);
    }
    note_number(report, "atom", enif_get_atom(env, term, text, sizeof text, ERL_NIF_LATIN1));
    note_number(report, "string", enif_get_string(env, term, text, sizeof text, ERL_NIF_LATIN1));
#if ERL_NIF_MINOR_VERSION >= 17
    note_number(report, "utf8", enif_get_string(env, term, text, sizeof text, ERL_NIF_UTF8));
#endif
}

static void note_keys(struct report *report, ERL_NIF_TERM map, int is_forward) {
    ErlNifEnv *env = report->env;
    ErlNifMapIterator iterator;
    ERL_NIF_TERM keys = enif_make_list(env, 0), key, value;
    if (!enif_map_iterator_create(env, map, &iterator, is_forward ? ERL_NIF_MAP_ITERATOR_FIRST : ERL_NIF_MAP_ITERATOR_LAST))
        return;
    while (enif_map_iterator_get_pair(env, &iterator, &key, &value)) {
        int has_more = is_forward ? enif_map_iterator_next(env, &iterator) : enif_map_iterator_prev(env, &iterator);
        keys = enif_make_list_cell(env, enif_make_tuple2(env, key, enif_make_int(env, has_more != 0)), keys);
    }
    enif_map_iterator_destroy(env, &iterator);
    note(report, is_forward ? "forward" : "backward", keys);
}

static ERL_NIF_TERM facts(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    (void)argc;
    struct report report = {env, enif_make_new_map(env)};
    ERL_NIF_TERM a = argv[0], b = argv[1], map;
    int order = enif_compare(a, b);
    note_number(&report, "order", (order > 0) - (order < 0));
    note_number(&report, "identical", enif_is_identical(a, b) != 0);
    note_number(&report, "type", enif_term_type(env, a));
    note(&report, "copy", enif_make_copy(env, a));
    note_conversions(&report, a);
    note_keys(&report, a, 1);
    note_keys(&report, a, 0);
    if (enif_make_map_put(env, a, b, b, &map))
        note(&report, "put", map);
    if (enif_make_map_update(env, a, b, b, &map))
        note(&report, "update", map);
    if (enif_make_map_remove(env, a, b, &map))
        note(&report, "remove", map);
    return report.facts;
}

static ErlNifFunc functions[] = {{"facts", 2, facts, 0}};

ERL_NIF_INIT(terms_nif, functions, NULL, NULL, NULL, NULL)
