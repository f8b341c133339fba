/* What a node tells about its typed functions: their metrics, and their signatures. */
#include <hermod/metrics.h>

#include "otp/otp.h"
#include "otp/typed/call.h"
#include "otp/typed/typed.h"

enum { CALLS, SECONDS, OUTCOMES, CALL_SECONDS, WAITING, RUNNING, RUNNING_SECONDS, METRICS };

static const struct hm_metric METRIC[METRICS] = {
    [CALLS] = {"hermod_typed_calls_total", HM_COUNTER, "Calls of a typed function that have run", {"module", "function"}},
    [SECONDS] = {"hermod_typed_seconds_total", HM_COUNTER, "Time that the calls of a typed function have run, without their waits", {"module", "function"}},
    [OUTCOMES] = {"hermod_typed_outcomes_total", HM_COUNTER,
                  "Calls of a typed function by how they ended: ok, error (HM_DEF_OK returned an error tuple), badarg (an argument was refused), "
                  "failed (any other exception) or abandoned (the caller gave up while the call waited, or while it ran on the thread pool)",
                  {"module", "function", "outcome"}},
    [CALL_SECONDS] = {"hermod_typed_call_seconds", HM_HISTOGRAM,
                      "Time of each call of a typed function, including the wait for its turn, whatever its outcome", {"module", "function"}},
    [WAITING] = {"hermod_typed_waiting_calls", HM_GAUGE, "Calls of a typed function that wait for their turn", {"module", "function"}},
    [RUNNING] = {"hermod_typed_running_calls", HM_GAUGE,
                 "Calls of a typed function that are running. The thread is pool for a function with HM_PARALLEL, and node for any other",
                 {"module", "function", "thread"}},
    [RUNNING_SECONDS] = {"hermod_typed_running_seconds", HM_GAUGE, "How long the oldest running call of a typed function has run, or 0 if none runs",
                         {"module", "function"}},
};

static const char *const OUTCOME_NAMES[ENDINGS] = {
    [ENDING_OK] = "ok", [ENDING_ERROR] = "error", [ENDING_BADARG] = "badarg", [ENDING_FAILED] = "failed", [ENDING_ABANDONED] = "abandoned"};

static const struct typed_function *report_first_function(const hm_node *node) {
    return atomic_load_explicit(&otp_of(node)->typed_functions, memory_order_acquire);
}

void report_publish_functions(struct typed *typed) {
    atomic_store_explicit(&otp_of(typed->node)->typed_functions, SLIST_FIRST(&typed->functions), memory_order_release);
}

static int64_t report_running_ns(const struct typed_function *function) {
    int64_t began_ns = (int64_t)count_get(&function->counts.began_ns);
    return began_ns ? mono_now().ns - began_ns : 0;
}

static void report_put_times(hm_metrics_out *out, const struct hm_text labels[], const struct call_counts *counts) {
    uint64_t times[REGISTRY_BOUNDS + 1];
    for (size_t i = 0; i <= REGISTRY_BOUNDS; i++)
        times[i] = count_get(&counts->times[i]);
    double seconds = (double)count_get(&counts->time_ns) / 1e9;
    hm_metric_put_histogram(out, labels, &(struct hm_histogram){REGISTRY_LATE_BOUND_SECONDS, times, REGISTRY_BOUNDS, seconds});
}

static void report_put_function(const struct typed_function *function, size_t metric, hm_metrics_out *out) {
    const struct call_counts *counts = &function->counts;
    struct hm_text labels[3] = {{function->label, function->module_size}, hm_text_of(function->label + function->module_size + 1)};
    switch (metric) {
    case CALLS: hm_metric_put(out, labels, count_get(&counts->runs)); break;
    case SECONDS: hm_metric_put_real(out, labels, (double)count_get(&counts->run_ns) / 1e9); break;
    case CALL_SECONDS: report_put_times(out, labels, counts); break;
    case WAITING: hm_metric_put(out, labels, count_get(&counts->waiting)); break;
    case RUNNING_SECONDS: hm_metric_put_real(out, labels, (double)report_running_ns(function) / 1e9); break;
    case RUNNING:
        labels[2] = hm_text_of(function->is_parallel ? "pool" : "node");
        hm_metric_put(out, labels, function->is_parallel ? count_get(&counts->on_pool) : count_get(&counts->began_ns) != 0);
        break;
    default:
        for (size_t i = 0; i < ENDINGS; i++) {
            labels[2] = hm_text_of(OUTCOME_NAMES[i]);
            hm_metric_put(out, labels, count_get(&counts->endings[i]));
        }
    }
}

static void report_collect(void *node, size_t metric, hm_metrics_out *out) {
    for (const struct typed_function *function = report_first_function(node); function; function = SLIST_NEXT(function, link))
        report_put_function(function, metric, out);
}

int report_add_metrics(struct typed *typed) {
    return typed->metrics ? HM_OK : hm_metrics_add(typed->node, METRIC, METRICS, report_collect, typed->node, &typed->metrics);
}

int typed_add_metrics(hm_node *node, struct metrics *metrics) {
    return metrics_add(metrics, METRIC, METRICS, report_collect, node, NULL);
}

bool typed_can_hold_thread(const hm_node *node) {
    for (const struct typed_function *function = report_first_function(node); function; function = SLIST_NEXT(function, link))
        if (!function->is_parallel)
            return node->role != NODE_WORKER;
    return false;
}

bool typed_holds_thread(const hm_node *node) {
    for (const struct typed_function *function = report_first_function(node); function; function = SLIST_NEXT(function, link))
        if (!function->is_parallel && report_running_ns(function) / 1000000 >= BLOCKED_MS)
            return true;
    return false;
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
