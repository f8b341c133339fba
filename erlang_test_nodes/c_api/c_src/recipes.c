/*
 * The servers of serving_recipes_SUITE, around the C blocks of docs/howto/serving.md. The argument of --load chooses one.
 *
 *   slow:FILE   `model` loads until that file exists
 *   member      `model` is in the group `models`
 *   plain       `model` only answers
 *
 * The calls:
 *
 *   {work, Ms}               ok, from a job that takes so long; at once for 0
 *   {infer, TimeoutMs}       no reply in time: an ordered job works until its deadline
 *   ordered                  ok, after the earlier ordered jobs
 *   {stream, Pid, Count}     ok. A thread posts the numbers up to Count, and the end of the stream
 *   {fork | spawn, Script}   {the exit status of that shell script, whether the job still blocks SIGCHLD and SIGALRM}
 */
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <hermod/native.h>
#include <hermod/pg.h>

#if __has_include("serving_page.h") /* the Makefile writes it; the linter has none */
#include "serving_page.h"

extern char **environ;

struct job {
    hm_from *from;
    int64_t number;
    char script[256];
    bool forks, is_masked;
};

static struct {
    pthread_t thread;
    hm_node *node;
    hm_pid receiver;
    int64_t count;
    atomic_bool stops;
} stream;

void load_weights(void *file) {
    while (access(file, F_OK) != 0 && hm_work_is_wanted())
        usleep(5000);
}

static void job_work(void *job) {
    usleep((useconds_t)((struct job *)job)->number * 1000);
}

static void job_infer(void *job) {
    while (is_wanted(((struct job *)job)->number))
        usleep(5000);
}

static void job_run_script(void *arg) {
    struct job *job = arg;
    char *argv[] = {"sh", "-c", job->script, NULL};
    posix_spawnattr_t attributes;
    sigset_t mask;
    pid_t child = -1;
    int status = -1;
    sigemptyset(&mask);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &mask);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    if (!job->forks)
        posix_spawn(&child, "/bin/sh", NULL, &attributes, argv, environ);
    else if ((child = fork()) == 0)
        _exit(execv("/bin/sh", argv));
    posix_spawnattr_destroy(&attributes);
    waitpid(child, &status, 0);
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    job->number = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
    job->is_masked = sigismember(&mask, SIGCHLD) && sigismember(&mask, SIGALRM);
}

static enum hm_verdict job_done(hm_process *self, void *arg) {
    struct job *job = arg;
    if (self && *job->script)
        hm_reply(self, job->from, "{~i, ~B}", job->number, job->is_masked);
    else if (self)
        hm_reply(self, job->from, "ok");
    hm_from_free(job->from);
    free(job);
    return HM_CONTINUE;
}

static struct job *job_new(const hm_from *from, int64_t number) {
    struct job *job = calloc(1, sizeof *job);
    if (!job)
        abort();
    job->from = hm_from_keep(from);
    job->number = number;
    return job;
}

static void *stream_run(void *arg) {
    for (int64_t frame = 1; frame <= stream.count; frame++) {
        hm_build *build = hm_build_new();
        hm_put_int64(build, frame);
        while (hm_post(stream.node, hm_to_pid(stream.receiver), hm_build_term(build)) == HM_ELIMIT && !stream.stops)
            usleep(1000);
        hm_build_free(build);
    }
    post_end(stream.node, stream.receiver, &stream.stops);
    return arg;
}

static enum hm_verdict model_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t ms;
    size_t size;
    hm_term how, value;
    if (hm_match(request, "{work, 0}")) {
        hm_reply(self, from, "ok");
    } else if (hm_match(request, "{work, ~i}", &ms)) {
        hm_work_for(self, from, job_work, job_done, job_new(from, ms));
    } else if (hm_match(request, "{infer, ~i}", &ms)) {
        hm_work_in_order(self, job_infer, job_done, job_new(from, now_ms() + ms));
    } else if (hm_is_atom(request, "ordered")) {
        hm_work_in_order(self, job_work, job_done, job_new(from, 0));
    } else if (hm_match(request, "{stream, ~t, ~i}", &value, &stream.count) && hm_get_pid(hm_node_of(self), value, &stream.receiver)) {
        stream.node = hm_node_of(self);
        pthread_create(&stream.thread, NULL, stream_run, NULL);
        hm_reply(self, from, "ok");
    } else if (hm_match(request, "{~t, ~t}", &how, &value)) {
        struct job *job = job_new(from, 0);
        job->forks = hm_is_atom(how, "fork");
        hm_get_text(value, job->script, sizeof job->script, &size);
        hm_work_in_order(self, job_run_script, job_done, job);
    }
    return HM_CONTINUE;
}

static void model_terminate(hm_process *self, hm_term reason) {
    (void)self, (void)reason;
    stream.stops = true;
    if (stream.node)
        pthread_join(stream.thread, NULL);
}

static int member_init(hm_process *self, void *arg) {
    unsigned char room[HM_ATOM_ROOM];
    (void)arg;
    return hm_pg_join(hm_node_of(self), "pg", hm_atom_in(room, "models"), hm_self(self));
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class plain = {.module = "model", .call = model_call, .terminate = model_terminate},
                                        slow = {.module = "model", .init = model_init, .call = model_call},
                                        member = {.module = "model", .init = member_init, .call = model_call};
    if (strncmp(argument, "slow:", strlen("slow:")) == 0)
        return hm_server_start(node, &slow, NULL, (char *)argument + strlen("slow:"), NULL);
    return hm_server_start(node, strcmp(argument, "member") == 0 ? &member : &plain, &(struct hm_start){.name = "model"}, NULL, NULL);
}
#endif
