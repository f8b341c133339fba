/*
 * services/delivery/target: one node with subscribers. It sends what waits, as fast as that node reads.
 *
 * The queue is sent while the connection has room (hm_has_room), so it does not make the node busy for other servers.
 * Quiet readers, whose parts of the queue are small, get theirs first. So they do not wait for the burst of others.
 */
#ifndef HM_SERVICES_DELIVERY_TARGET_H
#define HM_SERVICES_DELIVERY_TARGET_H

#include "services/delivery/state.h"

enum { TARGET_FLUSHES = 256 }; /* reports and kept messages that one handler sends to one node */

struct target *target_find(const struct delivery *delivery, const hm_node_name *node);
/* Finds or adds it. Returns NULL without memory. */
struct target *target_get(struct delivery *delivery, const hm_node_name *node);
/* Frees it if it has no recipient, and waits for nothing. */
void target_free_if_unused(struct target *target);
void target_free(struct target *target);

static inline bool target_has_work(const struct target *target) {
    return !STAILQ_EMPTY(&target->queue.entries) || !TAILQ_EMPTY(&target->lagging) || !STAILQ_EMPTY(&target->replies);
}

/* Sends some of the queue, and the replies that are due. Returns false if memory ran out. */
bool target_send_queue(struct target *target, int64_t now_ms);
/* Arranges for target_resume to run when more can be sent. */
void target_wait(struct target *target);
/* Sends some of everything, and waits again. It may free the target. */
void target_resume(struct target *target);
/* Forgets all that waits. */
void target_discard(struct target *target);

#endif
