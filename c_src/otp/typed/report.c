/* What a node tells about its typed functions: their metrics, and their signatures. */
#include <hermod/metrics.h>

#include "otp/otp.h"
#include "otp/typed/call.h"

enum { CALLS, SECONDS, METRICS };

static const struct hm_metric METRIC[METRICS] = {
    [CALLS] = {"hermod_typed_calls_total", HM_COUNTER, "Calls of a typed function that have run", {"module", "function"}},
    [SECONDS] = {"hermod_typed_seconds_total", HM_COUNTER, "Time that those calls have run, without their waits", {"module", "function"}},
};

static void report_collect(void *arg, size_t metric, hm_metrics_out *out) {
    const struct typed *typed = arg;
    const struct typed_function *function;
    SLIST_FOREACH(function, &typed->functions, link) {
        struct hm_text labels[] = {{function->label, function->module_size}, hm_text_of(function->label + function->module_size + 1)};
        if (metric == CALLS)
            hm_metric_put(out, labels, function->calls);
        else
            hm_metric_put_real(out, labels, (double)function->total_ns / 1e9);
    }
}

int report_add_metrics(struct typed *typed) {
    return typed->metrics ? HM_OK : hm_metrics_add(typed->node, METRIC, METRICS, report_collect, typed, &typed->metrics);
}

uint32_t report_put_signatures(const hm_node *node, hm_term module, hm_build *build) {
    const struct typed_function *function;
    char name[HM_ATOM_BYTES];
    size_t size;
    uint32_t count = 0;
    if (!hm_get_text(module, name, sizeof name, &size))
        return 0;
    SLIST_FOREACH(function, &otp_of(node)->typed->functions, link) {
        if (function->module_size != size || memcmp(function->label, name, size) != 0)
            continue;
        hm_put_format(build, "{signature, [~s]}", function->definition->signature + strlen(HM_SIGNATURE));
        count++;
    }
    return count;
}
