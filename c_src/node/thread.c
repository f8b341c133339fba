#include "node/thread.h"

#include <event2/event.h>
#include <sys/time.h>
#include <time.h>

#include "node/log_api.h"
#include "node/post.h"

enum {
    PROBE_MS = 500,     /* a loop that is silent for this long counts as not running */
    MAX_HANDOVERS = 2,  /* a program with more shares the node under a lock of its own, and must not wait each time */
    MAX_CLOCK_READS = 1000, /* a test tool may have stopped the clock */
    UNKNOWN_OWNER = 1,      /* no pthread_t has this value */
};

void thread_on_wake(struct hm_node *node) {
    thread_claim(node);
    atomic_fetch_add(&node->thread.wakes, 1);
    log_api_on_wake(node);
    const char *function = atomic_exchange(&node->thread.refused_function, NULL);
    if (function)
        log_error(&node->log, "server.thread", "%s was called on a thread that does not run the node, and sent nothing. Use hm_post on other threads",
                  function);
}

bool thread_probe_pause(int *waited_ms) {
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    return ++*waited_ms <= PROBE_MS;
}

static bool loop_answers(struct hm_node *node) {
    unsigned wakes = atomic_load(&node->thread.wakes);
    post_wake(node);
    for (int waited_ms = 0; thread_probe_pause(&waited_ms);) {
        if (atomic_load(&node->thread.wakes) != wakes || atomic_load(&node->thread.is_in_handler))
            return true;
    }
    atomic_fetch_add(&node->thread.handovers, 1);
    return false;
}

static bool runs_elsewhere(struct hm_node *node) {
    if (node->role == NODE_WORKER || atomic_load(&node->thread.has_refused) || atomic_load(&node->thread.is_in_handler))
        return true;
    return atomic_load(&node->thread.handovers) < MAX_HANDOVERS && loop_answers(node);
}

static void thread_note_refusal(struct hm_node *node, const char *function) {
    atomic_store(&node->thread.has_refused, true);
    if (!atomic_exchange(&node->thread.refused_function, function))
        post_wake(node);
}

bool thread_refuses(struct hm_node *node, const char *function) {
    if (!atomic_load(&node->thread.owner))
        return false; /* the loop has not run yet, and any thread may set the node up */
    if (!runs_elsewhere(node)) {
        thread_claim(node);
        return false;
    }
    thread_note_refusal(node, function);
    return true;
}

/* Whether the loop's clock stands still while the real one advances. This takes up to a microsecond. */
static bool loop_time_is_cached(struct event_base *base) {
    struct timeval before, after, start, now;
    event_base_gettimeofday_cached(base, &before);
    gettimeofday(&start, NULL);
    for (int i = 0; i < MAX_CLOCK_READS; i++) {
        gettimeofday(&now, NULL);
        if (timercmp(&now, &start, !=)) {
            event_base_gettimeofday_cached(base, &after);
            return timercmp(&before, &after, ==);
        }
    }
    return false;
}

/* libevent has no function for this question, but its clock gives the answer (event2/event.h). The time is cached during callbacks, and not while the
 * loop waits. event_base_update_cache_time caches it only if the loop is running. */
static bool loop_is_waiting(struct event_base *base) {
    if (loop_time_is_cached(base))
        return false;
    event_base_update_cache_time(base);
    return loop_time_is_cached(base);
}

bool thread_refuses_owner(struct hm_node *node, const char *function) {
    /* A loop does not wait while the turn has work. So only the first of many sends pays for the check. */
    if (node->role == NODE_WORKER || !turn_is_idle(node->turn) || !loop_is_waiting(node->base))
        return false;
    uintptr_t self = (uintptr_t)pthread_self();
    atomic_compare_exchange_strong(&node->thread.owner, &self, UNKNOWN_OWNER);
    thread_note_refusal(node, function);
    return true;
}
