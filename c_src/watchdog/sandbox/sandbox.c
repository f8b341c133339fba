/*
 * Sends the Landlock rules and the seccomp filters to the worker, which applies them. Then sets the worker's
 * limits, and lets it run. worker/sandbox/messages.h has the messages.
 */
#include "watchdog/sandbox/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "watchdog/sandbox/broker.h"
#include "watchdog/sandbox/denials.h"
#include "watchdog/sandbox/filter.h"
#include "worker/sandbox/enter.h"
#include "worker/sandbox/messages.h"

enum { CLOSE_RANGE = 436, ONLY_ON_EXEC = 4 };
enum { PARENT, CHILD };

static struct supervisor supervisor;
static int ends[2];
static int thread_timer = -1; /* only without a listener */
static pid_t parent;

bool sandbox_prepare(const struct sandbox_options *options) {
    supervisor = (struct supervisor){.options = options, .listener = -1};
    parent = getpid();
    return socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0;
}

/* ---- the child ---- */

static void close_descriptors_on_exec(void) {
    if (syscall(CLOSE_RANGE, STDERR_FILENO + 1, UINT_MAX, ONLY_ON_EXEC) == 0)
        return;
    for (long fd = sysconf(_SC_OPEN_MAX) - 1; fd > STDERR_FILENO; fd--)
        fcntl((int)fd, F_SETFD, FD_CLOEXEC);
}

bool sandbox_enter(void) {
    close(ends[PARENT]);
    close_descriptors_on_exec();
    return prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && sandbox_enter_from(ends[CHILD]);
}

/* ---- the parent ---- */

static bool report_mistake(const char *option, const char *value) {
    char text[PATH_MAX + 128];
    snprintf(text, sizeof text, "%s: %s: %s", option, value, strerror(errno));
    supervisor.options->report(SANDBOX_MISTAKE, text);
    return false;
}

/* Grants a path, in which /proc/self means the worker. */
static bool grant(const char *path, enum file_access access) {
    static const char self[] = "/proc/self";
    char of_worker[PATH_MAX];
    if (strncmp(path, self, strlen(self)) != 0)
        return landlock_grant(path, access);
    snprintf(of_worker, sizeof of_worker, "/proc/%d%s", (int)supervisor.worker, path + strlen(self));
    return landlock_grant(of_worker, access);
}

static bool grant_named(const char *option, char *const *paths, enum file_access access) {
    for (; *paths; paths++)
        if (!grant(*paths, access))
            return report_mistake(option, *paths);
    return true;
}

static void make_filter(struct sandbox_filter *made, bool has_supervisor) {
    static struct filter filter;
    struct policy policy = {.worker = supervisor.worker,
                            .has_supervisor = has_supervisor,
                            .may_exec = !supervisor.has_run_program,
                            .may_share_memory = !supervisor.options->memory_bytes,
                            .landlock_covers_truncate = landlock_covers_truncate(),
                            .landlock_covers_signals = landlock_covers_signals()};
    if (!native_architecture.id || !filter_build(&filter, &native_architecture, policy) ||
        filter.length > SANDBOX_INSTRUCTIONS)
        return;
    made->length = (unsigned short)filter.length;
    memcpy(made->code, filter.code, filter.length * sizeof *filter.code);
}

/* Returns false if the worker has gone. */
static bool restrict_worker(int channel, struct sandbox_outcome *outcome) {
    static struct sandbox_filters filters;
    make_filter(&filters.supervised, true);
    make_filter(&filters.unsupervised, false);
    return sandbox_send(channel, &filters, sizeof filters, landlock_ruleset()) &&
           sandbox_receive(channel, outcome, sizeof *outcome, &supervisor.listener);
}

static bool do_without_listener(int error) {
    char text[256];
    snprintf(text, sizeof text, "cannot log what its sandbox denies, because the system refuses a seccomp listener (%s)",
             error == EBUSY ? "the VM already runs below one" : strerror(error));
    supervisor.options->report(SANDBOX_DENIAL, text);
    thread_timer = threads_open_timer();
    return thread_timer >= 0 || report_mistake("limit", "threads");
}

/* Returns NULL, or why the broker cannot replace Landlock. */
static const char *choose_guard(int landlock_error) {
    const char *obstacle = landlock_error ? broker_start(supervisor.worker, supervisor.listener) : NULL;
    if (!obstacle)
        supervisor.guard = landlock_error ? GUARD_BROKER : GUARD_LANDLOCK;
    return obstacle;
}

static const char *unprotected(const struct sandbox_outcome *outcome) {
    if (supervisor.guard == GUARD_NONE && outcome->seccomp)
        return "; files, the cookie, the VM's memory, the network and other processes are unprotected";
    if (supervisor.guard == GUARD_NONE)
        return "; files, the cookie and the VM's memory are unprotected";
    if (outcome->seccomp)
        return "; the network, other processes and the modes of files are unprotected";
    return "; the modes of the allowed files do not protect them";
}

/* Reports what guards the files, or the first feature that the system lacks. */
static bool is_enforced(int landlock_error, const struct sandbox_outcome *outcome) {
    static const char no_broker[] = "and the watchdog cannot open files for the worker";
    const char *obstacle = choose_guard(landlock_error);
    char cause[384] = "", text[512];
    if (obstacle && landlock_error == ENOSYS)
        snprintf(cause, sizeof cause, "the kernel has no Landlock, %s (%s)", no_broker, obstacle);
    else if (obstacle && landlock_error == EOPNOTSUPP)
        snprintf(cause, sizeof cause, "the kernel has no Landlock enabled (add landlock to the list in the boot option lsm=), %s (%s)",
                 no_broker, obstacle);
    else if (obstacle)
        snprintf(cause, sizeof cause, "the system refuses Landlock (%s; a container's seccomp profile has to allow it), %s (%s)",
                 strerror(landlock_error), no_broker, obstacle);
    else if (!native_architecture.id)
        snprintf(cause, sizeof cause, "Hermod has no seccomp filter for this kind of processor");
    else if (outcome->seccomp)
        snprintf(cause, sizeof cause, "the system refuses a seccomp filter (%s)", strerror(outcome->seccomp));
    else if (outcome->capabilities)
        snprintf(cause, sizeof cause, "the worker cannot drop its capabilities (%s)", strerror(outcome->capabilities));
    if (!cause[0]) {
        supervisor.options->report(SANDBOX_ACTIVE, landlock_error ? "watchdog" : "landlock");
        return true;
    }
    snprintf(text, sizeof text, "%s%s", cause, supervisor.options->is_optional ? unprotected(outcome) : "");
    supervisor.options->report(SANDBOX_MISSING, text);
    return false;
}

/* Keeps a limit that is already lower. */
static bool lower_limit(int resource, const char *name, rlim_t most) {
    struct rlimit limit;
    if (prlimit(supervisor.worker, resource, NULL, &limit) != 0)
        return report_mistake("limit", name);
    limit.rlim_cur = limit.rlim_max = limit.rlim_cur < most ? limit.rlim_cur : most;
    return prlimit(supervisor.worker, resource, &limit, NULL) == 0 || report_mistake("limit", name);
}

static bool lower_limits(void) {
    uint64_t memory_bytes = supervisor.options->memory_bytes;
    return lower_limit(RLIMIT_CORE, "core files", 0) && lower_limit(RLIMIT_NOFILE, "descriptors", MAX_DESCRIPTORS) &&
           (!memory_bytes || lower_limit(RLIMIT_AS, "memory", memory_bytes));
}

/* hermod_ending knows this line. */
static bool start_answering(void) {
    int error = supervisor_start(&supervisor);
    if (error)
        fprintf(stderr, "hermod: cannot start a thread: %s\n", strerror(error));
    return !error;
}

/* `program` is NULL for a fork, which has loaded its libraries. */
static bool set_up(int channel, const char *program) {
    const struct sandbox_options *options = supervisor.options;
    struct sandbox_outcome outcome;
    int landlock_error = landlock_open() ? 0 : errno;
    if (!grant_named("read", options->read, ACCESS_READ) || !grant_named("write", options->write, ACCESS_WRITE))
        return false;
    system_files_grant(supervisor.worker, options);
    cpu_quota_grant(supervisor.worker);
    if (program)
        loader_grant(program, options->libraries, options->environment);
    if (!restrict_worker(channel, &outcome))
        return false;
    if (!is_enforced(landlock_error ? landlock_error : outcome.landlock, &outcome) && !options->is_optional)
        return false;
    if (outcome.listener && !outcome.seccomp && !do_without_listener(outcome.listener))
        return false;
    if (supervisor.guard != GUARD_NONE)
        system_files_check_zone(options);
    return lower_limits() && (supervisor.listener < 0 || start_answering());
}

static int start_on(int channel, const char *program) {
    if (set_up(channel, program))
        send(channel, "", 1, MSG_NOSIGNAL);
    close(channel);
    return thread_timer;
}

int sandbox_start(pid_t worker, const char *program) {
    supervisor.worker = worker;
    close(ends[CHILD]);
    return start_on(ends[PARENT], program);
}

int sandbox_start_fork(const struct sandbox_options *options, pid_t worker, int channel) {
    supervisor = (struct supervisor){.options = options, .worker = worker, .listener = -1, .has_run_program = true};
    return start_on(channel, NULL);
}

void sandbox_note_listening(void) {
    supervisor.is_listening = true;
}

void sandbox_check_threads(void) {
    threads_check(&supervisor, thread_timer);
}

void sandbox_finish(void) {
    denials_finish();
}
