/*
 * The server `store` of stop_SUITE. It takes these casts:
 *
 *   {row, Pid, Row}        sends {stored, Row}
 *   hold                   logs store.hold, and blocks the node until a signal comes
 *   {block, Ms}            logs store.block, and blocks the node for that time
 *   {last_words, Count}    terminate will publish so many messages of 100 KB on the topic `status`
 */
#include <hermod/server.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>

static int64_t last_words;

static void store_hold(void) {
    sigset_t term, before;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &term, &before);
    fputs("store.hold\n", stderr);
    sigsuspend(&before);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void store_block(int64_t ms) {
    struct timespec left = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000 * 1000000)};
    fputs("store.block\n", stderr);
    while (nanosleep(&left, &left) != 0)
        continue;
}

static enum hm_verdict store_cast(hm_process *self, hm_term request) {
    hm_term to, row;
    hm_pid pid;
    int64_t ms;
    if (hm_match(request, "{row, ~t, ~t}", &to, &row) && hm_get_pid(hm_node_of(self), to, &pid))
        hm_sendf(self, hm_to_pid(pid), "{stored, ~t}", row);
    else if (hm_is_atom(request, "hold"))
        store_hold();
    else if (hm_match(request, "{block, ~i}", &ms))
        store_block(ms);
    else if (!hm_match(request, "{last_words, ~i}", &last_words))
        return HM_UNKNOWN;
    return HM_CONTINUE;
}

static void store_terminate(hm_process *self, hm_term reason) {
    static const char filler[100000];
    (void)reason;
    for (int64_t i = 1; i <= last_words; i++)
        hm_castf(self, hm_to_name("pubsub", NULL), "{publish, status, {offline, ~i, ~b}}", i, filler, sizeof filler);
}

HM_API hm_load_function hermod_load;

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class store = {.module = "store", .cast = store_cast, .terminate = store_terminate};
    (void)argument;
    return hm_server_start(node, &store, &(struct hm_start){.name = "store"}, NULL, NULL);
}
