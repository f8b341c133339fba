/*
 * services/delivery/losses: how many messages of each topic a subscriber has missed.
 *
 * The subscribers of one node share a pool, which stores each topic once. A loss that does not fit into the memory limit is not recorded. This module sends
 * nothing.
 */
#ifndef HM_SERVICES_DELIVERY_LOSSES_H
#define HM_SERVICES_DELIVERY_LOSSES_H

#include <hermod/term.h>

struct loss;
struct loss_topic;

/* Shared by all pools of a service. */
struct loss_memory {
    size_t bytes, limit;
};

struct loss_pool {
    struct loss_memory *memory;
    struct loss_topic *topics;
    size_t bytes;
};

/* The topics stand in the order of their first loss. A zeroed struct is empty. */
struct losses {
    struct loss *items; /* NULL if it is empty */
    uint32_t first, end, capacity;
};

/* Keeps a copy of the term. Returns NULL without memory. The other functions ignore a NULL topic. */
struct loss_topic *loss_topic_hold(struct loss_pool *pool, hm_term term);
void loss_topic_release(struct loss_pool *pool, struct loss_topic *topic);

void losses_add(struct loss_pool *pool, struct losses *losses, struct loss_topic *topic, uint64_t count);
void losses_add_term(struct loss_pool *pool, struct losses *losses, hm_term topic, uint64_t count);
void losses_add_all(struct loss_pool *pool, struct losses *losses, const struct losses *more);

/* Lends the topic until it is removed. Returns false if there is no loss. */
bool losses_first(const struct losses *losses, hm_term *topic, uint64_t *count);
void losses_remove_first(struct loss_pool *pool, struct losses *losses);
void losses_clear(struct loss_pool *pool, struct losses *losses);

#endif
