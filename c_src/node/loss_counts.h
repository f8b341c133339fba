/* node/loss_counts: hm_count_lost, and its metric hermod_losses_total. Counting needs no memory. One thread. */
#ifndef HM_NODE_LOSS_COUNTS_H
#define HM_NODE_LOSS_COUNTS_H

#include <hermod/metrics.h>

enum { LOSS_COUNTS_MAX = 64 };

struct loss_counts {
    size_t used;
    struct loss_count {
        const char *log_id;
        uint64_t count;
    } entries[LOSS_COUNTS_MAX];
};

/* Call it when the node is made. HM_ENOMEM. */
int loss_counts_add_metric(hm_node *node);

#endif
