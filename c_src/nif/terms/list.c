/* Tuples, lists and strings. */
#include "base/utf8.h"
#include "nif/terms/private.h"

/* ---- tuples ---- */

struct compound *compound_new(ErlNifEnv *env, enum box_kind kind, size_t size) {
    /* The VM's {} belongs to no env either, so a library can get away with keeping it. */
    static _Alignas(8) struct compound empty_tuple = {.kind = BOX_TUPLE};
    if (kind == BOX_TUPLE && size == 0)
        return &empty_tuple;
    struct compound *compound = env_allocate(env, sizeof *compound + size * sizeof *compound->elements);
    *compound = (struct compound){.kind = kind, .size = size};
    return compound;
}

ERL_NIF_TERM enif_make_tuple_from_array(ErlNifEnv *env, const ERL_NIF_TERM arr[], unsigned cnt) {
    struct compound *tuple = compound_new(env, BOX_TUPLE, cnt);
    for (unsigned i = 0; i < cnt; i++)
        tuple->elements[i] = arr[i];
    return (ERL_NIF_TERM)tuple;
}

ERL_NIF_TERM enif_make_tuple(ErlNifEnv *env, unsigned cnt, ...) {
    struct compound *tuple = compound_new(env, BOX_TUPLE, cnt);
    va_list elements;
    va_start(elements, cnt);
    for (unsigned i = 0; i < cnt; i++)
        tuple->elements[i] = va_arg(elements, ERL_NIF_TERM);
    va_end(elements);
    return (ERL_NIF_TERM)tuple;
}

int enif_get_tuple(ErlNifEnv *env, ERL_NIF_TERM tpl, int *arity, const ERL_NIF_TERM **array) {
    if (kind_of(tpl) != BOX_TUPLE)
        return false;
    *arity = (int)compound_of(tpl)->size;
    *array = compound_of(tpl)->elements;
    return true;
}

/* ---- lists ---- */

ERL_NIF_TERM list_new(ErlNifEnv *env, size_t length) {
    struct cell *cells = env_allocate(env, length * sizeof *cells);
    for (size_t i = 0; i < length; i++)
        cells[i].tail = i + 1 < length ? (ERL_NIF_TERM)&cells[i + 1] + TAG_CELL : TERM_NIL;
    return (ERL_NIF_TERM)cells + TAG_CELL;
}

ERL_NIF_TERM enif_make_list_cell(ErlNifEnv *env, ERL_NIF_TERM car, ERL_NIF_TERM cdr) {
    struct cell *cell = env_allocate(env, sizeof *cell);
    *cell = (struct cell){car, cdr};
    return (ERL_NIF_TERM)cell + TAG_CELL;
}

ERL_NIF_TERM enif_make_list_from_array(ErlNifEnv *env, const ERL_NIF_TERM arr[], unsigned cnt) {
    ERL_NIF_TERM list = cnt ? list_new(env, cnt) : TERM_NIL;
    for (unsigned i = 0; i < cnt; i++)
        cell_of(list)[i].head = arr[i];
    return list;
}

ERL_NIF_TERM enif_make_list(ErlNifEnv *env, unsigned cnt, ...) {
    ERL_NIF_TERM list = cnt ? list_new(env, cnt) : TERM_NIL;
    va_list elements;
    va_start(elements, cnt);
    for (unsigned i = 0; i < cnt; i++)
        cell_of(list)[i].head = va_arg(elements, ERL_NIF_TERM);
    va_end(elements);
    return list;
}

int enif_get_list_cell(ErlNifEnv *env, ERL_NIF_TERM term, ERL_NIF_TERM *head, ERL_NIF_TERM *tail) {
    if (tag_of(term) != TAG_CELL)
        return false;
    *head = cell_of(term)->head;
    *tail = cell_of(term)->tail;
    return true;
}

int enif_get_list_length(ErlNifEnv *env, ERL_NIF_TERM term, unsigned *len) {
    size_t length = 0;
    for (; tag_of(term) == TAG_CELL; term = cell_of(term)->tail)
        length++;
    if (term != TERM_NIL || length != (unsigned)length)
        return false;
    *len = (unsigned)length;
    return true;
}

int enif_make_reverse_list(ErlNifEnv *env, ERL_NIF_TERM term, ERL_NIF_TERM *list) {
    ERL_NIF_TERM reversed = TERM_NIL;
    for (; tag_of(term) == TAG_CELL; term = cell_of(term)->tail)
        reversed = enif_make_list_cell(env, cell_of(term)->head, reversed);
    if (term != TERM_NIL)
        return false;
    *list = reversed;
    return true;
}

/* ---- strings ---- */

ERL_NIF_TERM enif_make_string_len(ErlNifEnv *env, const char *string, size_t len, ErlNifCharEncoding encoding) {
    if (len == 0)
        return TERM_NIL;
    const uint8_t *at = (const uint8_t *)string, *end = at + len;
    size_t length = len;
    if (encoding == ERL_NIF_UTF8 && !utf8_valid(at, len, &length))
        return enif_make_badarg(env);
    ERL_NIF_TERM list = list_new(env, length);
    for (size_t i = 0; i < length; i++) {
        uint32_t character = *at;
        at += encoding == ERL_NIF_UTF8 ? utf8_next(at, end, &character) : 1;
        cell_of(list)[i].head = small_term((intptr_t)character);
    }
    return list;
}

ERL_NIF_TERM enif_make_string(ErlNifEnv *env, const char *string, ErlNifCharEncoding encoding) {
    return enif_make_string_len(env, string, strlen(string), encoding);
}

/* Encodes the head of a list, and returns its size. Returns 0 if the term is not a list, or if its head is not a character of this encoding. */
static unsigned string_encode_head(ERL_NIF_TERM list, ErlNifCharEncoding encoding, char bytes[4]) {
    unsigned character;
    if (tag_of(list) != TAG_CELL || !enif_get_uint(NULL, cell_of(list)->head, &character))
        return 0;
    if (encoding == ERL_NIF_UTF8)
        return utf8_put(character, bytes);
    bytes[0] = (char)character;
    return character <= UINT8_MAX;
}

int enif_get_string(ErlNifEnv *env, ERL_NIF_TERM list, char *buf, unsigned len, ErlNifCharEncoding encoding) {
    if (len == 0)
        return 0;
    unsigned used = 0;
    for (; list != TERM_NIL; list = cell_of(list)->tail) {
        char bytes[4];
        unsigned size = string_encode_head(list, encoding, bytes);
        if (size == 0 || size >= len - used) {
            buf[used] = '\0';
            return size == 0 ? 0 : -(int)used - 1;
        }
        for (unsigned i = 0; i < size; i++)
            buf[used++] = bytes[i];
    }
    buf[used] = '\0';
    return (int)(used + 1);
}

int enif_get_string_length(ErlNifEnv *env, ERL_NIF_TERM list, unsigned *len, ErlNifCharEncoding encoding) {
    unsigned total = 0;
    for (; list != TERM_NIL; list = cell_of(list)->tail) {
        char bytes[4];
        unsigned size = string_encode_head(list, encoding, bytes);
        if (size == 0 || __builtin_add_overflow(total, size, &total))
            return false;
    }
    *len = total;
    return true;
}
