/*
 * etf/keys: finds a key that occurs twice in a map. A BEAM drops the connection over such a map. Any thread.
 *
 * One iterative pass hashes the keys of all maps, so the time is linear in the size. Large and deeply nested maps need memory.
 * If there is none, the answer is the same but takes longer.
 */
#ifndef HM_ETF_KEYS_H
#define HM_ETF_KEYS_H

#include <hermod/term.h>

/* Searches all maps in a well-formed term, at any depth. Returns a duplicate key, or a term of size 0. */
hm_term keys_find_duplicate(hm_term term);

#endif
