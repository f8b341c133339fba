#include "node/thread.h"

#include <time.h>

#include "node/post.h"

enum {
    PROBE_MS = 500,     /* a loop that is silent for this long counts as not running */
    MAX_HANDOVERS = 2,  /* a program with more shares the node under a lock of its own, and must not wait each time */
};

void thread_on_wake(struct hm_node *node) {
    thread_claim(node);
    atomic_fetch_add(&node->thread.wakes, 1);
    const char *function = atomic_exchange(&node->thread.refused_function, NULL);
    if (function)
        log_error(&node->log, "server.thread", "%s was called on a thread that does not run the node, and sent nothing. Use hm_post on other threads",
                  function);
}

static bool loop_answers(struct hm_node *node) {
    unsigned wakes = atomic_load(&node->thread.wakes);
    post_wake(node);
    for (int waited_ms = 0; waited_ms < PROBE_MS; waited_ms++) {
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        if (atomic_load(&node->thread.wakes) != wakes || atomic_load(&node->thread.is_in_handler))
            return true;
    }
    atomic_fetch_add(&node->thread.handovers, 1);
    return false;
}

static bool runs_elsewhere(struct hm_node *node) {
    if (node->dist.is_worker || atomic_load(&node->thread.has_refused) || atomic_load(&node->thread.is_in_handler))
        return true;
    return atomic_load(&node->thread.handovers) < MAX_HANDOVERS && loop_answers(node);
}

bool thread_refuses(struct hm_node *node, const char *function) {
    if (!atomic_load(&node->thread.owner))
        return false; /* the loop has not run yet, and any thread may set the node up */
    if (!runs_elsewhere(node)) {
        thread_claim(node);
        return false;
    }
    atomic_store(&node->thread.has_refused, true);
    if (!atomic_exchange(&node->thread.refused_function, function))
        post_wake(node);
    return true;
}
