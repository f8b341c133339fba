/*
 * The server `probe` of sidecar_SUITE. It answers each call with its OS pid.
 * The argument of --load is the time of the load in seconds, or one of these words:
 *
 *   crash        the load aborts
 *   broken       a further server fails right after its init
 *   leader       a further server registers the global name `leader`
 *
 * These calls do more:
 *
 *   crash        aborts
 *   exit, kill   call exit, and raise SIGKILL
 *   typo         uses a wrong pattern, which ends only the server
 *   quit         sends SIGTERM to its own node
 *   log          logs from the handler and from a job
 *   fatal        logs from a thread, which then aborts
 *   hold         keeps signals pending for half a second, as a wait for a disk does
 *   size         is answered with $PROBE_SIZE
 *   argument     is answered with the argument of --load
 *   inherited    is answered with whether a program of the node has "sesame" in a variable
 *   doom         makes terminate abort
 *   overflow     writes behind a buffer
 *   leak         loses a block of memory
 *   print        writes 600 lines
 *   Seconds      blocks the node for that long
 */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <hermod/global.h>
#include <hermod/log.h>
#include <hermod/server.h>

static char probe_argument[256];
static bool is_doomed;

static void probe_sleep(unsigned seconds) {
    while (seconds)
        seconds = sleep(seconds);
}

static void probe_leak(void) {
    static void *volatile lost;
    lost = malloc(128);
    lost = lost ? NULL : lost;
}

static void probe_overflow(size_t size) {
    volatile char *buffer = malloc(size);
    if (buffer)
        buffer[size] = 1;
    free((void *)buffer);
}

static void probe_log_in_job(void *self) {
    hm_log(self, HM_LOG_INFO, "probe.job", "from a job");
}

static enum hm_verdict probe_job_done(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

static void *probe_log_and_abort(void *node) {
    hm_node_log(node, HM_LOG_ERROR, "probe.fatal", "last words of a thread");
    abort();
}

static void probe_hold_signals(void) {
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    fputs("signals are held\n", stderr);
    usleep(500000);
    sigprocmask(SIG_SETMASK, &before, NULL);
}

static void probe_fail(hm_process *self, hm_term request) {
    pthread_t thread;
    if (hm_is_atom(request, "crash"))
        abort();
    if (hm_is_atom(request, "exit"))
        exit(3);
    if (hm_is_atom(request, "kill") || hm_is_atom(request, "quit"))
        kill(getpid(), hm_is_atom(request, "kill") ? SIGKILL : SIGTERM);
    if (hm_is_atom(request, "fatal") && pthread_create(&thread, NULL, probe_log_and_abort, hm_node_of(self)) == 0)
        pthread_join(thread, NULL);
}

static enum hm_verdict probe_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t seconds;
    probe_fail(self, request);
    if (hm_is_atom(request, "typo"))
        return hm_reply(self, from, "#{size: ~i}", 1);
    if (hm_is_atom(request, "size"))
        return hm_reply(self, from, "~s", getenv("PROBE_SIZE"));
    if (hm_is_atom(request, "argument"))
        return hm_reply(self, from, "~s", probe_argument);
    if (hm_is_atom(request, "inherited"))
        return hm_reply(self, from, "~a", system("env | grep -q sesame") == 0 ? "true" : "false");
    is_doomed |= hm_is_atom(request, "doom");
    if (hm_is_atom(request, "log")) {
        hm_log(self, HM_LOG_INFO, "http.fetched", "from a handler");
        hm_work(self, probe_log_in_job, probe_job_done, self);
    }
    if (hm_is_atom(request, "hold"))
        probe_hold_signals();
    if (hm_is_atom(request, "leak"))
        probe_leak();
    if (hm_is_atom(request, "overflow"))
        probe_overflow(request.size);
    for (int line = 0; line < 600 && hm_is_atom(request, "print"); line++)
        fprintf(stderr, "trace %d\n", line);
    if (hm_match(request, "~i", &seconds))
        probe_sleep((unsigned)seconds);
    return hm_reply(self, from, "~i", (int64_t)getpid());
}

static void probe_terminate(hm_process *self, hm_term reason) {
    (void)self, (void)reason;
    if (is_doomed)
        abort();
}

static int leader_init(hm_process *self, void *arg) {
    unsigned char room[HM_ATOM_ROOM];
    (void)arg;
    return hm_global_register(self, hm_atom_in(room, "leader"), hm_self(self), HM_GLOBAL_RANDOM_EXIT, NULL, NULL);
}

static int broken_init(hm_process *self, void *arg) {
    (void)arg;
    hm_continue(self);
    return HM_OK;
}

static enum hm_verdict broken_next(hm_process *self) {
    return hm_stop(self, "broken");
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class probe = {.module = "probe", .call = probe_call, .terminate = probe_terminate};
    static const struct hm_server_class others[] = {{.module = "leader", .init = leader_init}, {.module = "broken", .init = broken_init, .next = broken_next}};
    snprintf(probe_argument, sizeof probe_argument, "%s", argument);
    if (strcmp(argument, "crash") == 0)
        abort();
    probe_sleep((unsigned)strtoul(argument, NULL, 10));
    int error = hm_server_start(node, &probe, &(struct hm_start){.name = "probe"}, NULL, NULL);
    for (size_t i = 0; !error && i < sizeof others / sizeof *others; i++)
        if (strcmp(argument, others[i].module) == 0)
            error = hm_server_start(node, &others[i], &(struct hm_start){.name = argument}, NULL, NULL);
    return error;
}
