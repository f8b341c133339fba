/*
 * The child loads its seccomp filter and sends the listener to the parent. Meanwhile the parent adds the Landlock rules. Then the parent sets the child's
 * limits and sends one byte. After that byte the child enters Landlock and runs the program. Without that byte the child exits.
 */
#include "watchdog/sandbox/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/platform.h"
#include "watchdog/sandbox/filter.h"
#include "watchdog/sandbox/private.h"

enum { MAX_DESCRIPTORS = 1024, CLOSE_RANGE = 436, ONLY_ON_EXEC = 4 };
enum { PARENT, CHILD };

static struct supervisor supervisor;
static int ends[2], landlock_error;
static pid_t parent;

/* The child's message to the parent: an errno. If that is 0, the message also carries the listener. */
struct handover {
    int error;
    struct iovec part;
    struct msghdr message;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static void handover_init(struct handover *handover) {
    *handover = (struct handover){.part = {&handover->error, sizeof handover->error}};
    handover->message = (struct msghdr){.msg_iov = &handover->part, .msg_iovlen = 1, .msg_control = handover->control};
    handover->message.msg_controllen = sizeof handover->control;
}

bool sandbox_prepare(const struct sandbox_options *options) {
    supervisor = (struct supervisor){.options = options, .listener = -1};
    parent = getpid();
    landlock_error = landlock_open() ? 0 : errno;
    return socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0;
}

/* ---- the child ---- */

static void close_descriptors_on_exec(void) {
    if (syscall(CLOSE_RANGE, STDERR_FILENO + 1, UINT_MAX, ONLY_ON_EXEC) == 0)
        return;
    for (long fd = sysconf(_SC_OPEN_MAX) - 1; fd > STDERR_FILENO; fd--)
        fcntl((int)fd, F_SETFD, FD_CLOEXEC);
}

/* Calls that are not allowed wait for an answer at *listener. If `listener` is NULL, they fail at once.
 * Returns 0 or an errno. */
static int load_filter(int *listener) {
    static struct filter filter;
    struct policy policy = {.worker = getpid(), .has_supervisor = listener != NULL};
    if (!native_architecture.id)
        return ENOSYS;
    if (!filter_build(&filter, &native_architecture, policy))
        return E2BIG;
    struct sock_fprog program = {.len = (unsigned short)filter.length, .filter = filter.code};
    unsigned flags = listener ? SECCOMP_FILTER_FLAG_NEW_LISTENER : 0;
    int result = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    if (listener)
        *listener = result;
    return result < 0 ? errno : 0;
}

static bool restrict_system_calls(void) {
    struct handover handover;
    int listener = -1;
    handover_init(&handover);
    handover.error = load_filter(&listener);
    if (handover.error) {
        handover.message.msg_controllen = 0;
        load_filter(NULL);
    } else {
        struct cmsghdr *header = (struct cmsghdr *)handover.control;
        *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof listener), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(CMSG_DATA(header), &listener, sizeof listener);
    }
    bool is_sent = sendmsg(ends[CHILD], &handover.message, MSG_NOSIGNAL) > 0;
    if (listener >= 0)
        close(listener);
    return is_sent;
}

bool sandbox_enter(void) {
    char go;
    close(ends[PARENT]);
    close_descriptors_on_exec();
    platform_end_first(); /* the worker cannot write to /proc later */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        return false;
    if (!restrict_system_calls() || read(ends[CHILD], &go, 1) != 1)
        return false;
    if (landlock_enter())
        return true;
    fprintf(stderr, "hermod: cannot enter the sandbox: %s\n", strerror(errno));
    return false;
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

/* Grants the files that C libraries and language runtimes read. A file that this system lacks needs no rule. */
static void grant_basics(void) {
    static const char *const files[] = {
        "/dev/zero", "/dev/random", "/dev/urandom", "/etc/localtime", "/sys/devices/system/cpu/online", "/sys/devices/system/cpu/possible"};
    static const char *const own_files[] = {"maps", "stat", "statm", "status", "cmdline", "environ", "auxv"};
    char path[64];
    landlock_grant("/dev/null", ACCESS_WRITE);
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        landlock_grant(files[i], ACCESS_READ);
    for (size_t i = 0; i < sizeof own_files / sizeof *own_files; i++) {
        snprintf(path, sizeof path, "/proc/self/%s", own_files[i]);
        grant(path, ACCESS_READ);
    }
}

/* Returns 0 or an errno. */
static int receive_listener(void) {
    struct handover handover;
    handover_init(&handover);
    if (recvmsg(ends[PARENT], &handover.message, MSG_CMSG_CLOEXEC) != sizeof handover.error)
        return ECHILD;
    struct cmsghdr *header = CMSG_FIRSTHDR(&handover.message);
    if (!header)
        return handover.error ? handover.error : EMFILE;
    memcpy(&supervisor.listener, CMSG_DATA(header), sizeof supervisor.listener);
    return 0;
}

/* Reports the first feature that the system lacks. */
static bool is_enforced(int seccomp_error) {
    char text[256];
    if (landlock_error == ENOSYS || landlock_error == EOPNOTSUPP)
        snprintf(text, sizeof text, "the kernel has no Landlock (Linux 5.13 or later, with lsm=landlock)");
    else if (landlock_error)
        snprintf(text, sizeof text, "the system refuses Landlock (%s); a container's seccomp profile has to allow it", strerror(landlock_error));
    else if (!native_architecture.id)
        snprintf(text, sizeof text, "Hermod has no seccomp filter for this kind of processor");
    else if (seccomp_error)
        snprintf(text, sizeof text, "the system refuses a seccomp filter with a listener (%s)", strerror(seccomp_error));
    else
        return true;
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

static bool set_up(const char *program) {
    const struct sandbox_options *options = supervisor.options;
    if (!grant_named("read", options->read, ACCESS_READ) || !grant_named("write", options->write, ACCESS_WRITE))
        return false;
    if (!landlock_error) {
        grant_basics();
        loader_grant(program, options->libraries, options->environment);
    }
    return (is_enforced(receive_listener()) || options->is_optional) && lower_limit(RLIMIT_CORE, "core files", 0) &&
           lower_limit(RLIMIT_NOFILE, "descriptors", MAX_DESCRIPTORS) && (!options->memory_bytes || lower_limit(RLIMIT_AS, "memory", options->memory_bytes));
}

int sandbox_start(pid_t worker, const char *program) {
    supervisor.worker = worker;
    close(ends[CHILD]);
    if (set_up(program))
        send(ends[PARENT], "", 1, MSG_NOSIGNAL);
    close(ends[PARENT]);
    return supervisor.listener;
}

void sandbox_answer(bool may_listen) {
    supervisor_answer(&supervisor, may_listen);
}
