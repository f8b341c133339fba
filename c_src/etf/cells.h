/*
 * etf/cells: a cursor over a well-formed list, for recursive readers. Any thread.
 *
 * hm_list_next skips each element to find its size, so a recursive reader would read a term once for each list around it. These functions
 * return the address of a position instead. The caller reads the term there, and moves the position past it.
 */
#ifndef HM_ETF_CELLS_H
#define HM_ETF_CELLS_H

#include "etf/view.h"

/* Set `at`, and zero the rest. After the tail has been read, *at is past the list. */
struct cells {
    const uint8_t **at;
    uint32_t left; /* in this piece of the list */
    bool is_string;
    uint8_t made[2]; /* the elements and the tail of a string have no encoding of their own */
    const uint8_t *made_at;
};

static inline const uint8_t **cells_make(struct cells *cells, uint8_t tag, uint8_t byte) {
    cells->made[0] = tag;
    cells->made[1] = byte;
    cells->made_at = cells->made;
    return &cells->made_at;
}

/* Returns NULL when only the tail is left. */
static inline const uint8_t **cells_next(struct cells *cells) {
    while (!cells->left) {
        const uint8_t *piece = *cells->at;
        if (cells->is_string || (piece[0] != ETF_LIST && piece[0] != ETF_STRING))
            return NULL;
        cells->is_string = piece[0] == ETF_STRING;
        cells->left = cells->is_string ? get_be16(piece + 1) : get_be32(piece + 1);
        *cells->at += cells->is_string ? 3 : 5;
    }
    cells->left--;
    return cells->is_string ? cells_make(cells, ETF_SMALL_INTEGER, *(*cells->at)++) : cells->at;
}

/* The tail of a proper list has the tag ETF_NIL. */
static inline const uint8_t **cells_tail(struct cells *cells) {
    return cells->is_string ? cells_make(cells, ETF_NIL, 0) : cells->at;
}

#endif
