/*
 * dist/wire/atom_header: the layout of the atom cache references in a distribution header (erl_ext_dist, "Distribution Header").
 *
 * The header has a count, a half-byte of flags for each reference, and one half-byte for all. Then each reference has the low byte of its slot.
 * A length and a text follow that byte if the reference defines the slot. In the terms, ATOM_CACHE_REF and an index into the header stand for an atom.
 */
#ifndef HM_DIST_ATOM_HEADER_H
#define HM_DIST_ATOM_HEADER_H

#include <stddef.h>
#include <stdint.h>

enum { ATOM_CACHE_REF = 82, ATOM_SLOTS = 2048, ATOMS_IN_HEADER = 255 };
enum { ATOM_FLAG_SEGMENT = 7 /* the high bits of the slot */, ATOM_FLAG_NEW = 8 };
enum { ATOM_FLAG_LONG = 1 }; /* in the last half-byte: lengths have two bytes */

static inline size_t atom_flags_size(unsigned count) {
    return count / 2 + 1;
}

static inline unsigned atom_flags_get(const uint8_t *flags, unsigned index) {
    return flags[index / 2] >> (index % 2 * 4) & 15;
}

static inline void atom_flags_add(uint8_t *flags, unsigned index, unsigned bits) {
    flags[index / 2] |= (uint8_t)(bits << (index % 2 * 4));
}

#endif
