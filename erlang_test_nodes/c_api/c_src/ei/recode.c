/* An ordinary ei decoder, which encodes what it reads. */
#include "ei_fixture.h"

static char text[UINT16_MAX + 1];

static bool recode_terms(const char *bytes, int *index, ei_x_buff *out, int count) {
    for (int i = 0; i < count; i++)
        if (!recode_term(bytes, index, out))
            return false;
    return true;
}

static bool recode_list(const char *bytes, int *index, ei_x_buff *out) {
    for (int length; ei_decode_list_header(bytes, index, &length) == 0;) {
        if (ei_x_encode_list_header(out, length) || !recode_terms(bytes, index, out, length))
            return false;
        if (length == 0)
            return true;
    }
    return recode_term(bytes, index, out);
}

static bool recode_fun(const char *bytes, int *index, ei_x_buff *out) {
    erlang_fun fun;
    if (ei_decode_fun(bytes, index, &fun))
        return false;
    int error = ei_x_encode_fun(out, &fun);
    free_fun(&fun);
    return !error;
}

static bool recode_bits(const char *bytes, int *index, ei_x_buff *out) {
    const char *bits;
    unsigned offset;
    size_t count;
    return !ei_decode_bitstring(bytes, index, &bits, &offset, &count) && !ei_x_encode_bitstring(out, bits, offset, count);
}

static bool recode_big(const char *bytes, int *index, ei_x_buff *out, int size) {
    erlang_big *big = ei_alloc_big(size);
    bool is_done = big && !ei_decode_big(bytes, index, big) && !ei_x_encode_big(out, big);
    ei_free_big(big);
    return is_done;
}

bool recode_term(const char *bytes, int *index, ei_x_buff *out) {
    int type, size;
    long integer;
    double real;
    erlang_pid pid;
    erlang_port port;
    erlang_ref ref;
    if (ei_get_type(bytes, index, &type, &size))
        return false;
    switch (type) {
    case ERL_SMALL_INTEGER_EXT:
    case ERL_INTEGER_EXT: return !ei_decode_long(bytes, index, &integer) && !ei_x_encode_long(out, integer);
    case ERL_SMALL_BIG_EXT:
    case ERL_LARGE_BIG_EXT: return recode_big(bytes, index, out, size);
    case ERL_FLOAT_EXT: return !ei_decode_double(bytes, index, &real) && !ei_x_encode_double(out, real);
    case ERL_ATOM_EXT:
        return !ei_decode_atom_as(bytes, index, text, sizeof text, ERLANG_UTF8, NULL, NULL) && !ei_x_encode_atom_as(out, text, ERLANG_UTF8, ERLANG_UTF8);
    case ERL_STRING_EXT: return !ei_decode_string(bytes, index, text) && !ei_x_encode_string_len(out, text, size);
    case ERL_BINARY_EXT:
    case ERL_BIT_BINARY_EXT: return recode_bits(bytes, index, out);
    case ERL_PID_EXT: return !ei_decode_pid(bytes, index, &pid) && !ei_x_encode_pid(out, &pid);
    case ERL_PORT_EXT: return !ei_decode_port(bytes, index, &port) && !ei_x_encode_port(out, &port);
    case ERL_NEW_REFERENCE_EXT: return !ei_decode_ref(bytes, index, &ref) && !ei_x_encode_ref(out, &ref);
    case ERL_NEW_FUN_EXT:
    case ERL_EXPORT_EXT: return recode_fun(bytes, index, out);
    case ERL_SMALL_TUPLE_EXT:
    case ERL_LARGE_TUPLE_EXT:
        return !ei_decode_tuple_header(bytes, index, &size) && !ei_x_encode_tuple_header(out, size) && recode_terms(bytes, index, out, size);
    case ERL_MAP_EXT: return !ei_decode_map_header(bytes, index, &size) && !ei_x_encode_map_header(out, size) && recode_terms(bytes, index, out, 2 * size);
    case ERL_NIL_EXT:
    case ERL_LIST_EXT: return recode_list(bytes, index, out);
    default: return false;
    }
}
