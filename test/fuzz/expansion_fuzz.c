/* layer: dist
 * Messages with atom cache references. Each has a length of two bytes, the size of its pieces, and then a distribution header from its count on.
 * A message must expand to the same bytes whole, in pieces, and after we have packed it again.
 * The short paths for payloads and control tuples must agree with the general ones, or decline. */
#include <assert.h>
#include <stdlib.h>

#include "dist/wire/atoms_out.h"
#include "dist/wire/control.h"
#include "dist/wire/expansion.h"
#include "etf/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ANY_SIZE = 64 << 20, SMALL_CAP = 100 };

struct outcome {
    int error;
    uint64_t size;
    struct writer bytes;
};

static struct outcome expand(const struct header_atoms *atoms, struct bytes terms, size_t piece_size, size_t cap) {
    struct expansion expansion = {.atoms = *atoms};
    struct outcome outcome = {0};
    struct reader r = reader_of(terms);
    struct writer out;
    writer_init(&out, cap);
    writer_init(&outcome.bytes, ANY_SIZE);
    while (!outcome.error && reader_left(&r)) {
        /* With a copy, a sanitizer sees a read past the piece. */
        struct block *copy = block_copy(reader_bytes(&r, piece_size < reader_left(&r) ? piece_size : reader_left(&r)));
        struct expansion_piece piece = {block_bytes(copy), !reader_left(&r), outcome.bytes.at, outcome.bytes.size};
        struct bytes result;
        outcome.error = expansion_add(&expansion, &piece, &out, &result);
        assert(out.capacity <= cap);
        writer_put(&outcome.bytes, result.at, result.size);
        block_release(copy);
    }
    outcome.size = expansion.written;
    expansion_free(expansion_keep(&expansion));
    writer_fini(&out);
    return outcome;
}

static bool has_bytes(const struct outcome *outcome, struct bytes bytes) {
    return !outcome->error && bytes_equal(bytes_of(outcome->bytes.at, outcome->bytes.size), bytes);
}

static bool is_term(struct bytes bytes) {
    size_t size;
    return bytes.size && check_term(bytes, NULL, &size) == 0 && size == bytes.size;
}

static void pack_again(struct bytes term) {
    static uint8_t definitions[64 * 1024];
    struct atoms_out *table = NULL;
    struct atoms_in *cache = NULL;
    struct packed *packed = atoms_pack(&table, (hm_term){term.at, term.size}, NULL);
    if (packed) {
        struct header_atoms atoms;
        struct bytes first = bytes_of(definitions, atoms_put_definitions(table, &packed->slots, definitions));
        struct bytes second = bytes_of(packed->header, packed->header_size);
        assert(first.size == atoms_definitions_size(table, &packed->slots));
        if (atoms_in_read(&cache, packed->slots.count, &first, &atoms) || atoms_in_read(&cache, packed->slots.count, &second, &atoms))
            abort();
        struct outcome again = expand(&atoms, block_bytes(packed->payload), SIZE_MAX, ANY_SIZE);
        assert(has_bytes(&again, term));
        writer_fini(&again.bytes);
    }
    packed_release(packed);
    atoms_in_free(cache);
    atoms_out_free(table);
}

static void compare(const struct header_atoms *atoms, struct bytes terms, size_t piece_size) {
    struct outcome whole = expand(atoms, terms, SIZE_MAX, ANY_SIZE), pieces = expand(atoms, terms, piece_size, ANY_SIZE);
    struct outcome capped = expand(atoms, terms, SIZE_MAX, SMALL_CAP);
    struct bytes bytes = bytes_of(whole.bytes.at, whole.bytes.size);
    if (!pieces.error)
        assert(!whole.error && has_bytes(&pieces, bytes));
    if (!whole.error)
        assert(capped.size == bytes.size && capped.error == (bytes.size > SMALL_CAP ? HM_ELIMIT : HM_OK));
    if (is_term(terms))
        assert(has_bytes(&whole, terms));
    if (!whole.error && is_term(bytes)) {
        assert(!pieces.error);
        pack_again(bytes);
    }
    writer_fini(&whole.bytes);
    writer_fini(&pieces.bytes);
    writer_fini(&capped.bytes);
}

static void compare_short_payload(const struct header_atoms *atoms, struct bytes payload, uint32_t max_depth) {
    uint8_t room[SHORT_ROOM];
    struct expanded expanded = expansion_short(atoms, payload, max_depth, room);
    if (!expanded.size)
        return;
    struct bytes bytes = bytes_of(room, expanded.size);
    struct outcome general = expand(atoms, payload, SIZE_MAX, ANY_SIZE);
    size_t size = 0;
    assert(has_bytes(&general, bytes));
    int error = check_term(bytes, &(struct hm_check_limits){.depth = max_depth}, &size);
    assert(!expanded.is_checked || (!error && size == bytes.size));
    writer_fini(&general.bytes);
}

/* Returns the size of the control tuple, or 0. */
static size_t compare_short_control(const struct header_atoms *atoms, struct bytes terms) {
    struct names *names = names_new(16);
    struct control hot, cold;
    size_t size = control_hot_decode_packed(terms, atoms, names, &hot);
    if (size) {
        struct outcome general = expand(atoms, bytes_of(terms.at, size), SIZE_MAX, ANY_SIZE);
        hm_term tuple = {general.bytes.at, general.bytes.size}, reason = {0};
        if (general.error || !is_term(bytes_of(tuple.bytes, tuple.size)) || control_decode(tuple, names, &cold, &reason))
            abort();
        assert(hot.kind == cold.kind && hot.op == cold.op && hot.id == cold.id && reason.size == 0);
        assert(hm_pid_equal(hot.from, cold.from) && hm_pid_equal(hot.to, cold.to));
        assert(hm_ref_equal(&hot.ref, &cold.ref) && bytes_equal(hot.name, cold.name));
        writer_fini(&general.bytes);
    }
    names_free(names);
    return size;
}

static void compare_short(const struct header_atoms *atoms, struct bytes terms, uint32_t max_depth) {
    if (!atoms->are_valid || !terms.size || terms.size > SHORT_FRAME)
        return;
    struct block *copy = block_copy(terms);
    size_t size = compare_short_control(atoms, block_bytes(copy));
    compare_short_payload(atoms, bytes_of(copy->at + size, copy->size - size), max_depth);
    block_release(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct reader r = reader_of(bytes_of(data, size));
    struct atoms_in *cache = NULL;
    while (reader_left(&r) > 4) {
        size_t length = reader_u16(&r), piece_size = 1u + reader_u8(&r);
        uint8_t count = reader_u8(&r);
        struct bytes rest = reader_bytes(&r, length < reader_left(&r) ? length : reader_left(&r));
        struct header_atoms atoms;
        if (atoms_in_read(&cache, count, &rest, &atoms))
            break;
        compare(&atoms, rest, piece_size);
        compare_short(&atoms, rest, (uint32_t)piece_size);
    }
    atoms_in_free(cache);
    return 0;
}
