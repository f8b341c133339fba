/*
 * etf/flatten: makes a term fit the depth limit by flattening its deep iodata. Any thread.
 *
 * JSON and HTML encoders nest their iodata once for each character that they escape. The limit has to stay, because readers recurse.
 *
 * The outer levels of nested lists keep their shape as far as they fit, since a list of arguments or of documents looks like iodata too.
 * Below them, the outermost list that meets these conditions is replaced by the list of its binaries, charlists and integers:
 *
 *   - It reaches beyond the limit.
 *   - It is iodata or chardata.
 *   - It holds a binary or a printable charlist. A tree of only numbers is not taken for text.
 *
 * Time and memory are linear in the term's size.
 */
#ifndef HM_ETF_FLATTEN_H
#define HM_ETF_FLATTEN_H

#include "base/bytes.h"

/* Few levels are kept, because a reader that recurses with hm_list_next skips the data once for each. */
enum { FLATTEN_KEPT_LISTS = 16 };

/* Borrows bytes that check_term has refused with HM_ELIMIT. Stores a copy that has passed check_term, which the caller releases.
 * Returns HM_ENOMEM, or HM_ELIMIT if the term stays refused. It always does under a limit below the default. */
int flatten_term(struct bytes term, uint32_t max_depth, struct block **flat);

#endif
