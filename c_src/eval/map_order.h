/*
 * eval/map_order: keeps the order of maps in a call of Enum, Stream, Keyword.new or URI.encode_query that is forwarded to the calling node.
 *
 * Maps are ordered by key here. A BEAM has another order for large maps, and since OTP 26 for atom keys. So Enum.take here and Enum.slice there would
 * overlap. It does not find a map that a fun returns on the calling node. One thread.
 */
#ifndef HM_EVAL_MAP_ORDER_H
#define HM_EVAL_MAP_ORDER_H

#include "eval/value.h"

/* Returns the arguments, with a list in place of each map and MapSet that the function enumerates. */
value map_order_keep(struct heap *heap, value module, value function, value arguments);

#endif
