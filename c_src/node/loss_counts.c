#include "node/loss_counts.h"

#include "node/node.h"

static struct loss_count *loss_count_of(struct loss_counts *counts, const char *log_id) {
    for (size_t i = 0; i < counts->used; i++)
        if (strcmp(counts->entries[i].log_id, log_id) == 0)
            return &counts->entries[i];
    if (counts->used < LOSS_COUNTS_MAX)
        counts->used++;
    struct loss_count *last = &counts->entries[counts->used - 1];
    last->log_id = counts->used < LOSS_COUNTS_MAX ? log_id : "other";
    return last;
}

void hm_count_lost(hm_node *node, const char *log_id, uint64_t count) {
    loss_count_of(&node->losses, log_id)->count += count;
}

static void loss_counts_collect(void *arg, size_t metric, hm_metrics_out *out) {
    const struct loss_counts *counts = arg;
    (void)metric;
    for (size_t i = 0; i < counts->used; i++) {
        struct hm_text label = hm_text_of(counts->entries[i].log_id);
        hm_metric_put(out, &label, counts->entries[i].count);
    }
}

int loss_counts_add_metric(hm_node *node) {
    static const struct hm_metric metric = {"hermod_losses_total", HM_COUNTER, "Losses that the log reports under this id", {"id"}};
    return hm_metrics_add(node, &metric, 1, loss_counts_collect, &node->losses, NULL);
}
