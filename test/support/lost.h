/* Reads hermod_losses_total. */
#ifndef HM_TEST_SUPPORT_LOST_H
#define HM_TEST_SUPPORT_LOST_H

#include <string.h>

#include <hermod/metrics.h>

struct lost_search {
    const char *id;
    uint64_t count;
};

static inline void lost_skip_metric(void *arg, const struct hm_metric *metric) {
    (void)arg;
    (void)metric;
}

static inline void lost_add_sample(void *arg, const struct hm_metric *metric, const struct hm_sample *sample) {
    struct lost_search *search = arg;
    if (strcmp(metric->name, "hermod_losses_total") == 0 && sample->labels[0].size == strlen(search->id) &&
        memcmp(sample->labels[0].at, search->id, sample->labels[0].size) == 0)
        search->count += sample->integer;
}

static inline uint64_t lost_count(hm_node *node, const char *id) {
    struct lost_search search = {.id = id};
    hm_metrics_read(node, &(struct hm_metrics_reader){lost_skip_metric, lost_add_sample, &search});
    return search.count;
}

#endif
