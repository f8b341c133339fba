/* A server with ordered jobs, as the gateway of a device has them. */
#include "unruly.h"

#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

struct device_job {
    hm_node *node;
    hm_pid observer;
    int64_t value;
};

static atomic_bool is_released;

static void job_report(const struct device_job *job, const char *event, int64_t value) {
    hm_build *build = hm_build_new();
    if (!build)
        return;
    hm_put_format(build, "{~a, ~i}", event, value);
    hm_post(job->node, hm_to_pid(job->observer), hm_build_term(build));
    hm_build_free(build);
}

static void job_write(void *arg) {
    const struct device_job *job = arg;
    usleep(job->value % 2 ? 200 : 0); /* lets a job overtake, if it can */
    job_report(job, "written", job->value);
}

static void job_hold(void *job) {
    job_report(job, "held", 0);
    while (hm_work_is_wanted())
        usleep(1000);
    job_report(job, "unwanted", 0);
    while (!is_released)
        usleep(1000);
}

static void job_signal_child(void *arg) {
    const struct device_job *job = arg;
    char program[] = "sleep", seconds[] = "20";
    pid_t child;
    int status;
    if (posix_spawnp(&child, program, NULL, NULL, (char *[]){program, seconds, NULL}, (char *[]){NULL}) != 0)
        return;
    kill(child, (int)job->value);
    if (waitpid(child, &status, 0) == child && WIFSIGNALED(status))
        job_report(job, "ended_by", WTERMSIG(status));
}

static enum hm_verdict job_done(hm_process *self, void *job) {
    (void)self;
    free(job);
    return HM_CONTINUE;
}

/* stop, or {write | hold | signal_child, Observer, Integer} */
static enum hm_verdict device_on_cast(hm_process *self, hm_term request) {
    hm_term kind, observer;
    struct device_job asked = {.node = hm_node_of(self)};
    if (hm_is_atom(request, "stop"))
        return hm_stop(self, "{shutdown, unplugged}");
    if (!hm_match(request, "{~t, ~t, ~i}", &kind, &observer, &asked.value) || !hm_get_pid(asked.node, observer, &asked.observer))
        return HM_UNKNOWN;
    struct device_job *job = malloc(sizeof *job);
    if (!job)
        return hm_stop(self, "system_limit");
    *job = asked;
    if (hm_work_in_order(self, hm_is_atom(kind, "write") ? job_write : hm_is_atom(kind, "hold") ? job_hold : job_signal_child, job_done, job) != HM_OK)
        free(job);
    return HM_CONTINUE;
}

/* start_device(): Pid */
enum hm_outcome start_device(struct hm_function_call *call) {
    static const struct hm_server_class device_class = {.module = "device", .cast = device_on_cast};
    hm_pid pid;
    if (hm_server_start(hm_node_of(call->self), &device_class, NULL, NULL, &pid) != HM_OK)
        return hm_raise(call, "badarg");
    is_released = false;
    hm_put_pid(call->result, pid);
    return HM_VALUE;
}

/* release_device(): lets a `hold` job return once it is unwanted. */
enum hm_outcome release_device(struct hm_function_call *call) {
    (void)call;
    is_released = true;
    return HM_VALUE;
}
