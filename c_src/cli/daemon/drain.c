#include "cli/daemon/drain.h"

#include <event2/event.h>
#include <hermod/metrics.h>

#include "cli/daemon/child.h"
#include "node/monitors.h"
#include "node/pool.h"

enum { DRAIN_MS = 5000, STEP_MS = 20 };

struct drain {
    uint64_t jobs_taken; /* before the drain began */
    bool is_busy;
    bool had_queue, has_queue, has_output;
};

static void drain_mark_process(void *arg, hm_process *process) {
    (void)arg;
    monitors_mark_callers(process);
}

static void drain_check_process(void *arg, hm_process *process) {
    struct drain *drain = arg;
    drain->is_busy = drain->is_busy || monitors_has_marked_caller(process) || pool_has_job_before(process, drain->jobs_taken);
}

static bool drain_is_busy(hm_node *node, struct drain *drain) {
    drain->is_busy = false;
    process_each(node, drain_check_process, drain);
    return drain->is_busy;
}

static void drain_skip_metric(void *arg, const struct hm_metric *metric) {
    (void)arg;
    (void)metric;
}

static void drain_check_sample(void *arg, const struct hm_metric *metric, const struct hm_sample *sample) {
    struct drain *drain = arg;
    drain->has_queue |= strcmp(metric->name, "hermod_pubsub_queued_messages") == 0 && sample->integer;
    drain->has_output |= strcmp(metric->name, "hermod_peer_output_bytes") == 0 && sample->integer;
}

/* A queue is sent when its end has left the connection's output too. */
static bool drain_is_sending(hm_node *node, struct drain *drain) {
    drain->has_queue = drain->has_output = false;
    hm_metrics_read(node, &(struct hm_metrics_reader){drain_skip_metric, drain_check_sample, drain});
    drain->had_queue |= drain->has_queue;
    return drain->has_queue || (drain->had_queue && drain->has_output);
}

static bool drain_run_step(hm_node *node) {
    struct timeval step = timeval_of_ms(STEP_MS);
    return event_base_loopexit(node->base, &step) == 0 && event_base_dispatch(node->base) == 0;
}

void drain_calls(hm_node *node) {
    struct drain drain = {.jobs_taken = pool_stats(node->pool).taken};
    struct mono start = mono_now();
    process_each(node, drain_mark_process, NULL);
    while (!child_is_ordered_to_stop() && (drain_is_busy(node, &drain) || drain_is_sending(node, &drain))) {
        if (mono_ms_between(start, mono_now()) >= DRAIN_MS) {
            if (drain.is_busy) /* each service logs its own queues */
                log_warn(&node->log, "node.drain", "calls or jobs are still running after %d s. Their callers get the exit reason shutdown", DRAIN_MS / 1000);
            return;
        }
        if (!drain_run_step(node))
            return;
    }
}
