/*
 * etf/lookup: hm_map_get_atom and hm_map_get_text, and the indexes that they and hm_match keep between calls. Allocates nothing, any thread.
 *
 * An address and a size do not identify a map, because buffers are used again. So indexes are kept only in a scope, whose owner
 * promises that a term does not change. Maps outside that term, and those that other threads read, are searched from their start.
 */
#ifndef HM_ETF_LOOKUP_H
#define HM_ETF_LOOKUP_H

#include "etf/index.h"

enum {
    LOOKUP_DEPTH = 3,
    LOOKUP_WORTHWHILE_BYTES = 192, /* a smaller term has too few keys to repay a scope */
};

struct lookup_scope {
    hm_term term;
    struct index *top;                  /* of the map that was read last, or NULL */
    struct index indexes[LOOKUP_DEPTH]; /* up to `top`, each map lies inside the one before it */
};

/* Borrows the scope and the term until lookup_scope_close. A thread has one scope, so this ends an earlier one for good. */
void lookup_scope_open(struct lookup_scope *scope, hm_term term);
void lookup_scope_close(void);

/* Lends the kept index of a map until the next call of this module. Returns NULL if the map can have none. */
struct index *lookup_index(hm_term map);
/* view_skip for a map in a list. If the previous element was indexed, this one is indexed on the way. */
const uint8_t *lookup_skip_map(const uint8_t *map);

#endif
