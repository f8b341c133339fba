/*
 * node/post_budget: counts the posted bytes that wait for each receiver of this node (--max-posted).
 *
 * A message counts from hm_post until it is freed, so also in a mailbox. Other threads cannot look up a name, so a receiver is an address: a name or a pid.
 * Any thread.
 */
#ifndef HM_NODE_POST_BUDGET_H
#define HM_NODE_POST_BUDGET_H

#include <pthread.h>

#include <hermod/server.h>

struct post_budgets {
    pthread_mutex_t lock;
    struct post_budget *table; /* only the receivers for which something waits */
};

/* Counts a message, and lends *budget until post_budget_release. A receiver for which nothing waits takes any size. HM_ELIMIT, HM_ENOMEM. */
int post_budget_hold(struct post_budgets *budgets, hm_address to, size_t bytes, size_t max_bytes, struct post_budget **budget);
/* NULL is allowed. */
void post_budget_release(struct post_budget *budget, size_t bytes);

#endif
