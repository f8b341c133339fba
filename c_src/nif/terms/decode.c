/*
 * The decoder of the external format (erl_ext_dist in the OTP documentation). It trusts no byte, and takes memory only in proportion to its input.
 *
 * A container is made with unset children, and gets a step. The main loop fills the slots of the top step, whose `other` is their number.
 */
#include <math.h>

#include "base/bytes.h"
#include "nif/terms/private.h"

enum { SHARED_MIN_BYTES = 1024, OLD_FLOAT_BYTES = 31, OLD_CREATION_MAX = 3 };

struct decoding {
    ErlNifEnv *env;
    struct term_decoder *decoder;
    struct reader in;
    struct steps steps;
    size_t unset_slots;
};

static ERL_NIF_TERM decode_fail(struct decoding *d) {
    d->in.failed = true;
    return TERM_NONE;
}

/* ---- atoms and numbers ---- */

static ERL_NIF_TERM decode_atom(struct decoding *d, uint8_t tag) {
    bool is_small = tag == ETF_SMALL_ATOM || tag == ETF_SMALL_ATOM_UTF8, is_utf8 = tag == ETF_ATOM_UTF8 || tag == ETF_SMALL_ATOM_UTF8;
    if (!is_small && !is_utf8 && tag != ETF_ATOM)
        return decode_fail(d);
    struct bytes text = reader_bytes(&d->in, is_small ? reader_u8(&d->in) : reader_u16(&d->in));
    char utf8[ATOM_MAX_BYTES];
    size_t size;
    if (d->in.failed || !atom_name_to_utf8((const char *)text.at, text.size, is_utf8 ? ERL_NIF_UTF8 : ERL_NIF_LATIN1, utf8, &size))
        return decode_fail(d);
    if (d->decoder->atom_exists && atom_lookup(utf8, size) == TERM_NONE && !d->decoder->atom_exists(d->decoder->context, utf8, size))
        return decode_fail(d);
    return atom_intern(utf8, size);
}

static ERL_NIF_TERM decode_tagged_atom(struct decoding *d) {
    return decode_atom(d, reader_u8(&d->in));
}

static ERL_NIF_TERM decode_int32(struct decoding *d, uint8_t tag) {
    if (tag == ETF_SMALL_INTEGER)
        return small_term(reader_u8(&d->in));
    return tag == ETF_INTEGER ? enif_make_int(d->env, (int32_t)reader_u32(&d->in)) : decode_fail(d);
}

static ERL_NIF_TERM decode_big(struct decoding *d, size_t size) {
    bool is_negative = reader_u8(&d->in) != 0;
    struct bytes digits = reader_bytes(&d->in, size);
    return integer_from_digits(d->env, is_negative, digits.at, digits.size);
}

static ERL_NIF_TERM decode_float(struct decoding *d) {
    uint64_t bits = reader_u64(&d->in);
    double value;
    memcpy(&value, &bits, sizeof value);
    return isfinite(value) ? enif_make_double(d->env, value) : decode_fail(d);
}

/* Parses the text of "%.20e". The decimal point is removed, because a library may have set a locale in which strtod expects a comma. */
static ERL_NIF_TERM decode_old_float(struct decoding *d) {
    static const char DIGITS[] = "0123456789";
    char text[OLD_FLOAT_BYTES + 1] = {0}, plain[2 * OLD_FLOAT_BYTES];
    const uint8_t *bytes = reader_take(&d->in, OLD_FLOAT_BYTES);
    if (!bytes)
        return TERM_NONE;
    memcpy(text, bytes, OLD_FLOAT_BYTES);
    size_t sign = text[0] == '-' || text[0] == '+', point = sign + strspn(text + sign, DIGITS);
    if (point == sign || (text[point] != '.' && text[point] != ','))
        return decode_fail(d);
    size_t decimals = strspn(text + point + 1, DIGITS);
    char *end = text + point + 1 + decimals;
    double exponent = 0;
    if ((end[0] == 'e' || end[0] == 'E') && strspn(end + 1 + (end[1] == '-' || end[1] == '+'), DIGITS) > 0)
        exponent = (double)strtol(end + 1, &end, 10);
    snprintf(plain, sizeof plain, "%.*s%.*se%.0f", (int)point, text, (int)decimals, text + point + 1, exponent - (double)decimals);
    double value = strtod(plain, NULL);
    return decimals > 0 && *end == '\0' && isfinite(value) ? enif_make_double(d->env, value) : decode_fail(d);
}

/* ---- binaries ---- */

static ERL_NIF_TERM decode_binary(struct decoding *d) {
    struct bytes bytes = reader_bytes(&d->in, reader_u32(&d->in));
    if (d->decoder->frame && bytes.size >= SHARED_MIN_BYTES && (uintptr_t)bytes.at % 8 == 0)
        return binary_share(d->env, d->decoder->frame, bytes.at, bytes.size);
    return binary_copy(d->env, bytes.at, bytes.size);
}

static ERL_NIF_TERM decode_bitstring(struct decoding *d) {
    uint32_t size = reader_u32(&d->in);
    uint8_t last_bits = reader_u8(&d->in);
    const uint8_t *bytes = reader_take(&d->in, size);
    if (!bytes || last_bits > 8 || (last_bits == 0) != (size == 0))
        return decode_fail(d);
    struct bitstring *bitstring = bitstring_of(binary_copy(d->env, bytes, size));
    if (size) {
        bitstring->unused_bits = 8 - last_bits;
        bitstring->bytes[size - 1] &= 0xff << bitstring->unused_bits;
    }
    return (ERL_NIF_TERM)bitstring;
}

/* ---- pids, ports and references ---- */

static uint32_t decode_creation(struct decoding *d, bool is_old) {
    uint32_t creation = is_old ? reader_u8(&d->in) : reader_u32(&d->in);
    if (is_old && creation > OLD_CREATION_MAX)
        decode_fail(d);
    return creation;
}

static ERL_NIF_TERM decode_identifier(struct decoding *d, struct identifier *identifier) {
    if (identifier->node == d->decoder->vm_node && identifier->creation == d->decoder->vm_creation)
        identifier_make_local(identifier);
    if (!identifier_is_local(identifier))
        d->decoder->saw_other_node = true;
    else if (identifier->kind == BOX_REFERENCE)
        d->decoder->saw_local_reference = true;
    return identifier_to_term(d->env, identifier);
}

static ERL_NIF_TERM decode_pid(struct decoding *d, uint8_t tag) {
    if (tag != ETF_PID && tag != ETF_NEW_PID)
        return decode_fail(d);
    struct identifier pid = {.kind = BOX_PID, .word_count = 2, .node = decode_tagged_atom(d)};
    pid.words[0] = reader_u32(&d->in);
    pid.words[1] = reader_u32(&d->in);
    pid.creation = decode_creation(d, tag == ETF_PID);
    return decode_identifier(d, &pid);
}

static ERL_NIF_TERM decode_port(struct decoding *d, uint8_t tag) {
    struct identifier port = {.kind = BOX_PORT, .word_count = 2, .node = decode_tagged_atom(d)};
    port.words[1] = tag == ETF_V4_PORT ? reader_u32(&d->in) : 0;
    port.words[0] = reader_u32(&d->in);
    port.creation = decode_creation(d, tag == ETF_PORT);
    return decode_identifier(d, &port);
}

static ERL_NIF_TERM decode_handle(struct decoding *d, struct identifier *handle) {
    uint64_t number = (uint64_t)handle->words[1] << 32 | handle->words[2], serial = 0;
    struct counted *resource = d->decoder->find_resource ? d->decoder->find_resource(d->decoder->context, number, &serial) : NULL;
    if (!resource) {
        handle->words[0] = 0; /* no export is counted when this reference is sent */
        return identifier_to_term(d->env, handle);
    }
    ERL_NIF_TERM term = term_make_resource(d->env, resource, serial);
    counted_release(resource);
    return term;
}

static ERL_NIF_TERM decode_reference(struct decoding *d, uint8_t tag) {
    uint16_t word_count = tag == ETF_REFERENCE ? 1 : reader_u16(&d->in);
    if (word_count < 1 || word_count > ETF_REFERENCE_WORDS)
        return decode_fail(d);
    struct identifier reference = {.kind = BOX_REFERENCE, .word_count = (uint8_t)word_count, .node = decode_tagged_atom(d)};
    if (tag != ETF_REFERENCE)
        reference.creation = decode_creation(d, tag == ETF_NEW_REFERENCE);
    for (size_t i = 0; i < word_count; i++)
        reference.words[i] = reader_u32(&d->in);
    if (tag == ETF_REFERENCE)
        reference.creation = decode_creation(d, true);
    if (d->in.failed)
        return TERM_NONE;
    if (word_count == HANDLE_WORDS && reference.creation == HANDLE_CREATION && reference.node == atom_lookup(HANDLE_NODE, strlen(HANDLE_NODE)))
        return decode_handle(d, &reference);
    return decode_identifier(d, &reference);
}

/* ---- containers ---- */

/* Each term takes at least one byte. So the input must have a byte for each of these terms, and for each unset slot of the enclosing containers. */
static bool decode_has_room(struct decoding *d, uint64_t terms) {
    if (terms + d->unset_slots > reader_left(&d->in))
        decode_fail(d);
    return !d->in.failed;
}

static ERL_NIF_TERM decode_open(struct decoding *d, ERL_NIF_TERM container, size_t first_slot, size_t slots) {
    steps_push(&d->steps, (struct step){.term = container, .other = slots, .index = first_slot});
    d->unset_slots += slots - first_slot;
    return container;
}

static ERL_NIF_TERM decode_tuple(struct decoding *d, uint32_t arity) {
    if (arity > TUPLE_MAX_ARITY || !decode_has_room(d, arity))
        return decode_fail(d);
    return decode_open(d, (ERL_NIF_TERM)compound_new(d->env, BOX_TUPLE, arity), 0, arity);
}

static ERL_NIF_TERM decode_list(struct decoding *d, uint32_t length) {
    return decode_has_room(d, (uint64_t)length + 1) ? decode_open(d, list_new(d->env, length), 0, (size_t)length + 1) : TERM_NONE;
}

static ERL_NIF_TERM decode_map(struct decoding *d, uint32_t size) {
    return decode_has_room(d, 2 * (uint64_t)size) ? decode_open(d, (ERL_NIF_TERM)map_new(d->env, size), 0, 2 * (size_t)size) : TERM_NONE;
}

static ERL_NIF_TERM decode_record(struct decoding *d, uint32_t field_count) {
    uint8_t flags = reader_u8(&d->in);
    if (!decode_has_room(d, 2 + 2 * (uint64_t)field_count))
        return TERM_NONE;
    size_t names = 2 + (size_t)field_count;
    struct compound *record = compound_new(d->env, BOX_RECORD, names + field_count);
    record->record_flags = flags;
    for (size_t i = 0; i < names; i++)
        record->elements[i] = decode_tagged_atom(d);
    return decode_open(d, (ERL_NIF_TERM)record, names, record->size);
}

static ERL_NIF_TERM decode_export(struct decoding *d) {
    struct compound *fun = compound_new(d->env, BOX_EXPORT, 3);
    fun->elements[0] = decode_tagged_atom(d);
    fun->elements[1] = decode_tagged_atom(d);
    fun->elements[2] = decode_int32(d, reader_u8(&d->in));
    return is_byte(fun->elements[2]) ? (ERL_NIF_TERM)fun : decode_fail(d);
}

static ERL_NIF_TERM decode_closure(struct decoding *d) {
    reader_u32(&d->in); /* its size, which the VM ignores too */
    uint8_t arity = reader_u8(&d->in);
    struct bytes unique = reader_bytes(&d->in, CLOSURE_UNIQUE_BYTES);
    uint32_t index = reader_u32(&d->in), free_count = reader_u32(&d->in);
    if (!decode_has_room(d, free_count))
        return TERM_NONE;
    struct compound *fun = compound_new(d->env, BOX_CLOSURE, CLOSURE_FREE + (size_t)free_count);
    fun->elements[CLOSURE_ARITY] = small_term(arity);
    fun->elements[CLOSURE_UNIQUE] = binary_copy(d->env, unique.at, unique.size);
    fun->elements[CLOSURE_INDEX] = enif_make_uint(d->env, index);
    fun->elements[CLOSURE_FREE_COUNT] = enif_make_uint(d->env, free_count);
    fun->elements[CLOSURE_MODULE] = decode_tagged_atom(d);
    fun->elements[CLOSURE_OLD_INDEX] = decode_int32(d, reader_u8(&d->in));
    fun->elements[CLOSURE_OLD_UNIQUE] = decode_int32(d, reader_u8(&d->in));
    fun->elements[CLOSURE_CREATOR] = decode_pid(d, reader_u8(&d->in));
    return decode_open(d, (ERL_NIF_TERM)fun, CLOSURE_FREE, fun->size);
}

/* ---- any term ---- */

static ERL_NIF_TERM decode_shallow(struct decoding *d) {
    uint8_t tag;
    while ((tag = reader_u8(&d->in)) == ETF_LIST) {
        uint32_t length = reader_u32(&d->in);
        if (length > 0) /* a list of no elements is its tail */
            return decode_list(d, length);
    }
    switch (tag) {
    case ETF_SMALL_INTEGER:
    case ETF_INTEGER: return decode_int32(d, tag);
    case ETF_SMALL_BIG: return decode_big(d, reader_u8(&d->in));
    case ETF_LARGE_BIG: return decode_big(d, reader_u32(&d->in));
    case ETF_NEW_FLOAT: return decode_float(d);
    case ETF_FLOAT: return decode_old_float(d);
    case ETF_NIL: return TERM_NIL;
    case ETF_STRING: {
        struct bytes string = reader_bytes(&d->in, reader_u16(&d->in));
        return enif_make_string_len(d->env, (const char *)string.at, string.size, ERL_NIF_LATIN1);
    }
    case ETF_BINARY: return decode_binary(d);
    case ETF_BITSTRING: return decode_bitstring(d);
    case ETF_PID:
    case ETF_NEW_PID: return decode_pid(d, tag);
    case ETF_PORT:
    case ETF_NEW_PORT:
    case ETF_V4_PORT: return decode_port(d, tag);
    case ETF_REFERENCE:
    case ETF_NEW_REFERENCE:
    case ETF_NEWER_REFERENCE: return decode_reference(d, tag);
    case ETF_SMALL_TUPLE: return decode_tuple(d, reader_u8(&d->in));
    case ETF_LARGE_TUPLE: return decode_tuple(d, reader_u32(&d->in));
    case ETF_MAP: return decode_map(d, reader_u32(&d->in));
    case ETF_RECORD: return decode_record(d, reader_u32(&d->in));
    case ETF_EXPORT: return decode_export(d);
    case ETF_NEW_FUN: return decode_closure(d);
    default: return decode_atom(d, tag);
    }
}

static ERL_NIF_TERM *decode_next_slot(struct step *step) {
    size_t i = step->index++;
    if (tag_of(step->term) == TAG_CELL)
        return step->index < step->other ? &cell_of(step->term)[i].head : &cell_of(step->term)[i - 1].tail;
    if (is_compound(step->term))
        return &compound_of(step->term)->elements[i];
    /* term_to_binary writes a large map in the reverse order of its iterators. */
    struct map *map = map_of(step->term);
    struct map_node *node = &map->in_vm_order[map->size <= FLAT_MAP_MAX_SIZE ? i / 2 : map->size - 1 - i / 2];
    return i % 2 ? &node->value : &node->key;
}

ERL_NIF_TERM term_decode(ErlNifEnv *env, const void *bytes, size_t size, struct term_decoder *decoder) {
    decoder->used_bytes = 0;
    decoder->saw_local_reference = false;
    decoder->saw_other_node = false;
    if (size == 0 || *(const uint8_t *)bytes != ETF_VERSION)
        return TERM_NONE;
    struct decoding d;
    d.env = env;
    d.decoder = decoder;
    d.in = reader_of(bytes_of((const uint8_t *)bytes + 1, size - 1));
    d.unset_slots = 0;
    steps_init(&d.steps);

    ERL_NIF_TERM term = decode_shallow(&d);
    while (!d.in.failed && d.steps.count) {
        struct step *step = steps_top(&d.steps);
        if (step->index < step->other) {
            ERL_NIF_TERM *slot = decode_next_slot(step);
            d.unset_slots--;
            *slot = decode_shallow(&d);
        } else {
            ERL_NIF_TERM complete = steps_pop(&d.steps).term;
            if (kind_of(complete) == BOX_MAP && !map_index(map_of(complete)))
                decode_fail(&d);
        }
    }
    steps_fini(&d.steps);
    if (d.in.failed)
        return TERM_NONE;
    decoder->used_bytes = size - reader_left(&d.in);
    return term;
}
