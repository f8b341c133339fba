/* A server for test/release/distribution/service. A call runs a program that reads a pipe to its end. The reply is the program's wait status. */
#include <spawn.h>
#include <sys/wait.h>

#include <hermod/hermod.h>
#include <hermod/server.h>

int hermod_load(hm_node *node, const char *argument);

static int status = -1;

static void job_run(void *from) {
    char name[] = "cat", input[] = "/var/lib/hermod/input";
    pid_t pid;
    (void)from;
    if (posix_spawnp(&pid, name, NULL, NULL, (char *[]){name, input, NULL}, (char *[]){NULL}) == 0)
        waitpid(pid, &status, 0);
}

static enum hm_verdict job_done(hm_process *self, void *from) {
    enum hm_verdict verdict = self ? hm_reply(self, from, "~i", status) : HM_CONTINUE;
    hm_from_free(from);
    return verdict;
}

static enum hm_verdict job_call(hm_process *self, hm_term request, const hm_from *from) {
    (void)request;
    hm_from *kept = hm_from_keep(from);
    if (kept && hm_work(self, job_run, job_done, kept) == HM_OK)
        return HM_CONTINUE;
    hm_from_free(kept);
    return hm_stop(self, "system_limit");
}

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class job = {.module = "job", .call = job_call};
    (void)argument;
    return hm_server_start(node, &job, &(struct hm_start){.name = "job"}, NULL, NULL);
}
