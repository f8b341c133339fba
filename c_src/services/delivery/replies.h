/*
 * services/delivery/replies: the replies that wait for one node's queue.
 *
 * A reply follows the publications that were queued before it. A caller must not time out behind a long burst, so the reply soon passes the queue.
 * Its caller's own messages are sent ahead if they fit into the connection. Otherwise they stay queued, except those that the reply outdates: some of these
 * are sent ahead, and the rest become losses. Later publications never pass a reply to the same process.
 */
#ifndef HM_SERVICES_DELIVERY_REPLIES_H
#define HM_SERVICES_DELIVERY_REPLIES_H

#include "services/delivery/state.h"

enum { REPLIES_TICK_MS = 50 }; /* replies_send_due has to run this often while a reply waits */

/* Sends the reply, or keeps a copy. */
void replies_add(struct target *target, const struct delivery_call *call, hm_term term);
/* Returns the number of the last entry that may be sent before the first reply. */
uint64_t replies_barrier(const struct target *target);
void replies_send_due(struct target *target, int64_t now_ms);
void replies_send_all(struct target *target);
void replies_discard(struct target *target);

#endif
