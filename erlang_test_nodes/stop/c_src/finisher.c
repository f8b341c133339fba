/*
 * The server `finisher` of stop_timeout_SUITE and finish_at_stop_SUITE. The call {journal, Path} or $FINISHER_JOURNAL names a file.
 * The server appends a number to it for
 * each piece of work, and at last `terminate`. The call `park` is answered only by terminate, and {work, Ms} by a job.
 * With $FINISHER_WATCHES, init starts an endless job. A negative Count means no end. The casts:
 *
 *   {finish, Bool}, trap_exit     hm_finish_at_stop, hm_trap_exit
 *   neighbour                     starts another server that calls hm_finish_at_stop
 *   {row, Number, Ms, _}          takes that long
 *   {stream, Pid, Count}          sends a message after each hm_when_room
 *   {calls, Pid, Count, Timeout}  makes one call after the other
 *   {timer, Cast}                 sends that cast to itself with a timer
 *   {rpc, Pid, [Ms]}              calls timer:sleep/1 on that node
 *   {jobs, Count, Ms}             hm_work; terminate waits for these
 *   {steps, Count, Ms}            hm_continue
 *   sleep                         sleeps until a signal arrives. With $FINISHER_SIGURG, init has installed a handler
 *   endless_job                   runs while it is wanted
 *   camera                        starts another server, whose timer sends `frame`. The jobs of those frames overlap
 *   {terminate, Ms}               terminate will take that long
 *   {last_words, Pid, Count}      terminate will send that many messages of 10 KB
 */
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <hermod/native.h>
#include <hermod/rpc.h>

static const char FILLER[10000];
static int journal = -1;
static hm_pid partner, heir;
static hm_from *parked;
static int64_t done, count, timeout_ms, terminate_ms, job_ms, job_count, last_count;
static atomic_int jobs_run;

static void spend(int64_t ms) {
    struct timespec left = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000 * 1000000)};
    while (ms && nanosleep(&left, &left) != 0)
        continue;
}

/* Returns whether more pieces follow. */
static bool note_piece(void) {
    dprintf(journal, "%d\n", (int)++done);
    return count < 0 || done < count;
}

static enum hm_verdict stream_next(hm_process *self, void *arg) {
    spend(1);
    hm_sendf(self, hm_to_pid(partner), "~b", FILLER, sizeof FILLER);
    if (note_piece())
        hm_when_room(self, partner.node, stream_next, arg);
    return HM_CONTINUE;
}

static enum hm_verdict call_done(hm_process *self, void *arg, int error, hm_term reply) {
    (void)reply;
    if (!error && note_piece())
        hm_callf(self, hm_to_pid(partner), timeout_ms, call_done, arg, "next");
    return HM_CONTINUE;
}

static enum hm_verdict rpc_done(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    (void)self, (void)arg;
    if (!result->error)
        note_piece();
    return HM_CONTINUE;
}

static void job_run(void *arg) {
    (void)arg;
    spend(job_ms);
    dprintf(journal, "job\n");
    jobs_run++;
}

static void job_run_endless(void *arg) {
    (void)arg;
    while (hm_work_is_wanted())
        spend(5);
}

static void job_run_frame(void *arg) {
    (void)arg;
    spend(100);
}

static enum hm_verdict job_done(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

struct answer {
    hm_from *from;
    int64_t ms;
};

static void answer_run(void *arg) {
    spend(((const struct answer *)arg)->ms);
}

static enum hm_verdict answer_done(hm_process *self, void *arg) {
    struct answer *answer = arg;
    if (self)
        hm_reply(self, answer->from, "done");
    hm_from_free(answer->from);
    free(answer);
    return HM_CONTINUE;
}

static enum hm_verdict answer_later(hm_process *self, const hm_from *from, int64_t ms) {
    struct answer *answer = malloc(sizeof *answer);
    if (!answer)
        abort();
    *answer = (struct answer){hm_from_keep(from), ms};
    if (hm_work_for(self, from, answer_run, answer_done, answer) != HM_OK)
        abort();
    return HM_CONTINUE;
}

static enum hm_verdict finisher_next(hm_process *self) {
    spend(job_ms);
    if (note_piece())
        hm_continue(self);
    return HM_CONTINUE;
}

static int neighbour_init(hm_process *self, void *arg) {
    (void)arg;
    hm_finish_at_stop(self, true);
    return HM_OK;
}

static enum hm_verdict camera_info(hm_process *self, hm_term tick) {
    hm_castf(self, hm_to_name("finisher", NULL), "frame");
    hm_send_after(self, 30, tick, NULL);
    return HM_CONTINUE;
}

static void camera_start(hm_process *self, hm_term tick) {
    static const struct hm_server_class camera = {.module = "camera", .info = camera_info};
    hm_pid pid;
    if (hm_server_start(hm_node_of(self), &camera, NULL, NULL, &pid) != HM_OK)
        abort();
    hm_send(self, hm_to_pid(pid), tick);
}

static enum hm_verdict finisher_set_up(hm_process *self, hm_term request) {
    static const struct hm_server_class neighbour = {.module = "neighbour", .init = neighbour_init};
    bool finish;
    hm_term pid;
    if (hm_match(request, "{finish, ~B}", &finish))
        hm_finish_at_stop(self, finish);
    else if (hm_is_atom(request, "trap_exit"))
        hm_trap_exit(self, true);
    else if (hm_is_atom(request, "neighbour"))
        hm_server_start(hm_node_of(self), &neighbour, NULL, NULL, NULL);
    else if (hm_is_atom(request, "camera"))
        camera_start(self, request);
    else if (hm_is_atom(request, "frame"))
        hm_work(self, job_run_frame, job_done, NULL);
    else if (hm_match(request, "{last_words, ~t, ~i}", &pid, &last_count))
        hm_get_pid(hm_node_of(self), pid, &heir);
    else if (!hm_match(request, "{terminate, ~i}", &terminate_ms))
        return hm_stop(self, "badarg");
    return HM_CONTINUE;
}

static enum hm_verdict finisher_cast(hm_process *self, hm_term request) {
    hm_node *node = hm_node_of(self);
    int64_t number, ms;
    hm_term pid, arguments;
    if (hm_match(request, "{row, ~i, ~i, _}", &number, &ms)) {
        spend(ms);
        dprintf(journal, "%d\n", (int)number);
    } else if (hm_match(request, "{stream, ~t, ~i}", &pid, &count) && hm_get_pid(node, pid, &partner)) {
        stream_next(self, NULL);
    } else if (hm_match(request, "{calls, ~t, ~i, ~i}", &pid, &count, &timeout_ms) && hm_get_pid(node, pid, &partner)) {
        hm_callf(self, hm_to_pid(partner), timeout_ms, call_done, NULL, "next");
    } else if (hm_match(request, "{rpc, ~t, ~t}", &pid, &arguments) && hm_get_pid(node, pid, &partner)) {
        hm_rpc_call(self, &(struct hm_rpc)HM_RPC(partner.node, "timer", "sleep", arguments, 60000), rpc_done, NULL);
    } else if (hm_match(request, "{jobs, ~i, ~i}", &job_count, &job_ms)) {
        for (int64_t i = 0; i < job_count; i++)
            hm_work(self, job_run, job_done, NULL);
    } else if (hm_match(request, "{steps, ~i, ~i}", &count, &job_ms)) {
        hm_continue(self);
    } else if (hm_match(request, "{timer, ~t}", &arguments)) {
        hm_send_after(self, 0, arguments, NULL);
    } else if (hm_is_atom(request, "sleep")) {
        dprintf(journal, "sleep\n");
        pause();
    } else if (hm_is_atom(request, "endless_job")) {
        hm_work(self, job_run_endless, job_done, NULL);
    } else {
        return finisher_set_up(self, request);
    }
    return HM_CONTINUE;
}

static enum hm_verdict finisher_call(hm_process *self, hm_term request, const hm_from *from) {
    char path[1024];
    size_t size;
    hm_term text;
    int64_t ms;
    if (hm_match(request, "{work, ~i}", &ms))
        return answer_later(self, from, ms);
    if (hm_is_atom(request, "park")) {
        parked = hm_from_keep(from);
        return HM_CONTINUE;
    }
    if (hm_match(request, "{journal, ~t}", &text) && hm_get_text(text, path, sizeof path, &size))
        journal = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    return hm_reply(self, from, "ok");
}

static void finisher_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    while (jobs_run < job_count)
        spend(1);
    spend(terminate_ms);
    if (parked)
        hm_reply(self, parked, "ok");
    hm_from_free(parked);
    for (int64_t i = 0; i < last_count; i++)
        hm_sendf(self, hm_to_pid(heir), "~b", FILLER, sizeof FILLER);
    dprintf(journal, "terminate\n");
}

static void note_sigurg(int number) {
    if (number != SIGURG || write(journal, "SIGURG\n", 7) != 7)
        abort();
}

static int finisher_init(hm_process *self, void *arg) {
    (void)arg;
    if (getenv("FINISHER_SIGURG"))
        signal(SIGURG, note_sigurg);
    hm_finish_at_stop(self, getenv("FINISHER_ASKS") != NULL);
    const char *path = getenv("FINISHER_JOURNAL");
    if (path)
        journal = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    return getenv("FINISHER_WATCHES") ? hm_work(self, job_run_endless, job_done, NULL) : HM_OK;
}

static const struct hm_server_class finisher = {
    .module = "finisher", .init = finisher_init, .call = finisher_call, .cast = finisher_cast, .info = finisher_cast, .next = finisher_next,
    .terminate = finisher_terminate};

HM_NATIVE(HM_SERVER("finisher", finisher))
