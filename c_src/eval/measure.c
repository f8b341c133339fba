#include "eval/measure.h"

#include <limits.h>
#include <stdlib.h>

#include "eval/map.h"
#include "eval/terms.h"

enum {
    NOTE_STEPS = 32, /* measuring less than this again is cheaper than a note */
    FIRST_NOTES = 64,
    LIST_BYTES = 5,
    MAP_BYTES = 5,
    STRING_BYTES = 3,
};

#define NO_STRING UINT32_MAX

/* Of a list cell, this describes the elements from there on and the tail, without a list's header. */
struct extent {
    uint64_t bytes;
    uint32_t string_length; /* NO_STRING unless it is a proper list of at most 65535 bytes */
};

struct note {
    value object;
    struct extent extent;
};

/* A noted object has HEADER_MEASURED, so the others need no look-up. */
struct measuring {
    struct heap *heap;
    uint64_t limit_bytes;
    value origin;
    size_t fun_bytes; /* 0 until a fun is met */
    enum measure_verdict verdict;
    size_t steps;       /* that a second visit would repeat */
    struct note *notes; /* a hash table with linear probing */
    size_t note_count, note_capacity;
    struct writer open; /* a stack of notes for cells of unfinished lists; they hold the bytes and the number of the elements before them */
};

/* ---- notes ---- */

static struct note *notes_find(struct note *notes, size_t capacity, value object) {
    size_t at = (size_t)((object * 0x9e3779b97f4a7c15ULL) >> 32U) & (capacity - 1);
    while (notes[at].object && notes[at].object != object)
        at = (at + 1) & (capacity - 1);
    return &notes[at];
}

static bool notes_grow(struct measuring *m) {
    size_t capacity = m->note_capacity ? 2 * m->note_capacity : FIRST_NOTES;
    struct note *notes = calloc(capacity, sizeof *notes);
    if (!notes)
        return false;
    for (size_t i = 0; i < m->note_capacity; i++)
        if (m->notes[i].object)
            *notes_find(notes, capacity, m->notes[i].object) = m->notes[i];
    free(m->notes);
    m->notes = notes;
    m->note_capacity = capacity;
    return true;
}

static void notes_add(struct measuring *m, value object, struct extent extent) {
    if (2 * m->note_count >= m->note_capacity && !notes_grow(m)) {
        m->verdict = MEASURE_TOO_LARGE;
        return;
    }
    *notes_find(m->notes, m->note_capacity, object) = (struct note){object, extent};
    m->note_count++;
    value_object(object)[0] |= HEADER_MEASURED;
}

static const struct note *notes_get(const struct measuring *m, value object) {
    return m->notes && (value_object(object)[0] & HEADER_MEASURED) ? notes_find(m->notes, m->note_capacity, object) : NULL;
}

static void notes_free(struct measuring *m) {
    for (size_t i = 0; i < m->note_capacity; i++)
        if (m->notes[i].object)
            value_object(m->notes[i].object)[0] &= ~(value)HEADER_MEASURED;
    free(m->notes);
}

/* ---- the walk ---- */

static uint64_t measure_term(struct measuring *m, value v, unsigned depth);

static bool is_byte(value v) {
    return value_is_small(v) && (uint64_t)value_small(v) <= UINT8_MAX;
}

/* Notes the cells that were pushed since `first`. The walk has passed `length` cells, of which those from `first_byte` on hold bytes. */
static void measure_close_cells(struct measuring *m, size_t first, uint64_t whole_bytes, size_t length, size_t first_byte, uint32_t rest_length) {
    for (size_t at = first; at < m->open.size && !m->verdict; at += sizeof(struct note)) {
        struct note cell;
        memcpy(&cell, m->open.at + at, sizeof cell);
        size_t index = cell.extent.string_length;
        uint64_t string_length = (uint64_t)rest_length + (length - index);
        bool is_string = index >= first_byte && string_length <= UINT16_MAX;
        notes_add(m, cell.object, (struct extent){whole_bytes - cell.extent.bytes, is_string ? (uint32_t)string_length : NO_STRING});
    }
    m->open.size = first;
}

/* Lists can share their tails, so cells along the way get notes too. */
static uint64_t measure_list(struct measuring *m, value list, unsigned depth) {
    size_t first_open = m->open.size, steps_before = m->steps, length = 0, first_byte = 0;
    struct note cell = {.object = list};
    uint64_t bytes = 0;
    for (; value_is_cons(list) && !notes_get(m, list) && !m->verdict; list = value_tail(list)) {
        bytes += measure_term(m, value_head(list), depth);
        length++;
        if (!is_byte(value_head(list)))
            first_byte = length;
        if (m->steps - steps_before >= NOTE_STEPS) {
            writer_put(&m->open, &cell, sizeof cell);
            cell = (struct note){value_tail(list), {bytes, (uint32_t)length}};
            m->steps = steps_before;
        }
    }
    const struct note *noted = value_is_cons(list) ? notes_get(m, list) : NULL;
    struct extent rest = noted ? noted->extent : (struct extent){measure_term(m, list, depth), list == VALUE_NIL ? 0 : NO_STRING};
    bytes += rest.bytes;
    if (m->open.error)
        m->verdict = MEASURE_TOO_LARGE;
    if (m->open.size > first_open)
        m->steps = steps_before;
    measure_close_cells(m, first_open, bytes, length, first_byte, rest.string_length);
    uint64_t string_length = (uint64_t)rest.string_length + length;
    return first_byte == 0 && string_length <= UINT16_MAX ? STRING_BYTES + string_length : LIST_BYTES + bytes;
}

/* A fun that was made here is written with the variables that it uses. */
static uint64_t measure_closure(struct measuring *m, value fun, unsigned depth) {
    const value *fields = value_words(fun);
    if (!m->fun_bytes)
        m->fun_bytes = terms_made_fun_bytes(m->origin);
    uint64_t bytes = m->fun_bytes + measure_term(m, fields[FUN_CLAUSES], depth);
    for (value binding = fields[FUN_ENV]; value_is(binding, KIND_ENV) && !m->verdict; binding = value_words(binding)[2])
        if (terms_is_captured(m->heap, fun, binding))
            bytes += measure_term(m, value_words(binding)[0], depth) + measure_term(m, value_words(binding)[1], depth);
    m->steps += NOTE_STEPS;
    return bytes;
}

static uint64_t measure_fields(struct measuring *m, value v, unsigned depth) {
    const struct note *noted = notes_get(m, v);
    if (noted)
        return noted->extent.bytes;
    size_t steps_before = m->steps;
    uint64_t bytes = value_is_map(v) ? MAP_BYTES : 2;
    if (value_is(v, KIND_FUN))
        bytes = measure_closure(m, v, depth);
    else if (value_is_map(v) && map_is_branch(v)) /* versions of a map share nodes, so each node is measured like a term, whose size is noted */
        for (size_t i = 1; i < value_size(v) && !m->verdict; i += 2, m->steps++)
            bytes += measure_fields(m, value_words(v)[i], depth) - MAP_BYTES;
    else
        for (size_t i = 0; i < value_size(v) && !m->verdict; i++)
            bytes += measure_term(m, value_words(v)[i], depth);
    if (m->steps - steps_before >= NOTE_STEPS && !m->verdict) {
        notes_add(m, v, (struct extent){bytes, NO_STRING});
        m->steps = steps_before;
    }
    return bytes;
}

static uint64_t measure_object(struct measuring *m, value v, unsigned depth) {
    struct bits bits;
    switch (value_kind(v)) {
    case KIND_FLOAT: return 9;
    case KIND_BIG: return 3 + (value_words(v)[0] >> 1U);
    case KIND_ATOM: return 2 + value_bytes(v).size;
    case KIND_EXT: return value_bytes(v).size;
    case KIND_BITS:
    case KIND_BYTES: return value_bits(v, &bits) ? 5 + bits.count / 8 : 0;
    case KIND_ENV: return 0;
    default: break;
    }
    if (value_is(v, KIND_FUN) && value_words(v)[FUN_SOURCE])
        return value_bytes(value_words(v)[FUN_SOURCE]).size;
    if (depth > VALUE_DEPTH) {
        m->verdict = MEASURE_TOO_DEEP;
        return 0;
    }
    return value_is_cons(v) ? measure_list(m, v, depth + 1) : measure_fields(m, v, depth + 1);
}

/* No part is above the limit, so a sum of parts cannot overflow. */
static uint64_t measure_term(struct measuring *m, value v, unsigned depth) {
    m->steps++;
    if (value_is_small(v))
        return is_byte(v) ? 2 : value_small(v) == (int32_t)value_small(v) ? 5 : 7;
    if (value_is_known_atom(v))
        return 2 + value_atom_text(m->heap, v).size;
    if (!value_is_object(v) || m->verdict)
        return 1;
    uint64_t bytes = measure_object(m, v, depth);
    if (bytes > m->limit_bytes && !m->verdict)
        m->verdict = MEASURE_TOO_LARGE;
    return bytes;
}

enum measure_verdict measure_value(struct heap *heap, value v, value origin, uint64_t limit_bytes) {
    struct measuring m = {.heap = heap, .origin = origin, .limit_bytes = limit_bytes < INT_MAX ? limit_bytes : INT_MAX};
    writer_init(&m.open, SIZE_MAX);
    measure_term(&m, v, 0);
    writer_fini(&m.open);
    notes_free(&m);
    return m.verdict;
}

enum measure_verdict measure_for_build(struct heap *heap, value v) {
    return measure_value(heap, v, VALUE_NONE, INT_MAX);
}
