/*
 * Answers the system calls that the filter does not allow by itself: seccomp_unotify(2).
 *
 * An answer depends only on registers, because another thread can change the worker's memory at any time. A path is read from that memory only for the
 * text of a report. Landlock decides whether the access is allowed, or else the broker does (broker.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "watchdog/sandbox/broker.h"
#include "watchdog/sandbox/filter.h"
#include "watchdog/sandbox/private.h"

enum { SOCKET_TYPE_MASK = 0xf, TERMINAL_IOCTLS = 'T' };

/* Libraries try these calls and can do without them, so they fail without a report. */
static const char attempts[] = " fchown sched_setscheduler sched_setparam sched_setattr setpriority madvise ";
static const char *const probed_files[] = {"/dev/tty", "/proc/self/oom_score_adj", "/proc/sys/vm/overcommit_memory"};

struct call {
    const struct supervisor *supervisor;
    const char *name;
    pid_t thread;
    const __u64 *arguments;
    struct notification notification;
};

static __attribute__((format(printf, 2, 3))) void report(const struct call *call, const char *format, ...) {
    char text[PATH_MAX + 256];
    va_list values;
    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    call->supervisor->options->report(SANDBOX_DENIAL, text);
}

/* Each name in `names` has a space before and after it. */
static bool is_among(const struct call *call, const char *names) {
    char word[64];
    snprintf(word, sizeof word, " %s ", call->name);
    return strstr(names, word) != NULL;
}

/* ---- files ---- */

static bool has_broker(const struct call *call) {
    return call->supervisor->guard == GUARD_BROKER;
}

static bool may_be_denied(const struct call *call, int answer) {
    return answer == EACCES || call->supervisor->guard == GUARD_LANDLOCK;
}

static struct worker_path path_at(const struct call *call, int folder, unsigned argument) {
    return (struct worker_path){call->supervisor->worker, call->thread, folder, call->arguments[argument]};
}

/* Reads the path that the worker passed in this argument. Converts it to a path that names the same file in this process. */
static bool read_path(const struct call *call, int folder, unsigned argument, char path[PATH_MAX]) {
    static const char self[] = "/proc/self/";
    char given[PATH_MAX];
    if (lookup_read_path(call->thread, call->arguments[argument], given) != 0)
        return false;
    for (size_t i = 0; i < sizeof probed_files / sizeof *probed_files; i++)
        if (strcmp(given, probed_files[i]) == 0)
            return false;
    int worker = call->supervisor->worker;
    if (strncmp(given, self, strlen(self)) == 0)
        return snprintf(path, PATH_MAX, "/proc/%d/%s", worker, given + strlen(self)) < PATH_MAX;
    if (given[0] == '/')
        return snprintf(path, PATH_MAX, "%s", given) < PATH_MAX;
    if (folder == AT_FDCWD)
        return snprintf(path, PATH_MAX, "/proc/%d/cwd/%s", worker, given) < PATH_MAX;
    return snprintf(path, PATH_MAX, "/proc/%d/fd/%d/%s", worker, folder, given) < PATH_MAX;
}

static bool is_cookie_file(const char *real) {
    return fnmatch("*/releases/COOKIE", real, 0) == 0 || fnmatch("*/.erlang.cookie", real, 0) == 0;
}

/* The worker's own files are shown as /proc/self/..., so that the reports of all workers are alike. */
static void report_file(const struct call *call, const char *real, enum file_access access) {
    char own[32];
    size_t size = (size_t)snprintf(own, sizeof own, "/proc/%d/", (int)call->supervisor->worker);
    bool is_own = strncmp(real, own, size) == 0, writes = access == ACCESS_WRITE;
    if (writes && system_files_is_for_fonts(real)) /* as in check_entry */
        return;
    if (is_cookie_file(real)) {
        report(call, "was denied %s %s; do not allow that, because the cookie lets anybody run code in the VM",
               writes ? "writing" : "reading", real);
        return;
    }
    report(call, "was denied %s %s%s; the sandbox option %s can allow that, but give one request's file to Hermod.isolate",
           writes ? "writing" : "reading", is_own ? "/proc/self/" : "",
           is_own ? real + size : real, writes ? "write" : "read");
}

/* Returns whether the caller must report a denial. A denial for a replaced file is reported here. */
static bool lacks_rule(const struct call *call, const char *real, enum file_access access) {
    const char *replaced;
    if (!landlock_denies(real, access, &replaced))
        return false;
    if (replaced)
        report(call, "was denied %s, which was replaced after the worker had started; Hermod.restart/1 allows it again", replaced);
    return !replaced;
}

/* Creating, renaming and removing need a right on the folder. The report omits the file, since temporary files would make each report a new one. */
static void check_entry(const struct call *call, char *path) {
    char folder[PATH_MAX];
    if (system_files_is_for_fonts(path)) /* fontconfig tries to renew its caches, and works without that */
        return;
    if (realpath(dirname(path), folder) && lacks_rule(call, folder, ACCESS_WRITE))
        report(call, "was denied creating or removing a file in %s; the sandbox option write can allow that", folder);
}

/* Like realpath, from the worker's point of view. A link such as /etc/mtab leads through /proc/self, which here would mean the watchdog. */
static bool resolve(const struct call *call, const char *path, char real[PATH_MAX]) {
    char own[32], found[PATH_MAX];
    size_t size = (size_t)snprintf(own, sizeof own, "/proc/%d/", (int)getpid());
    if (!realpath(path, found))
        return false;
    if (strncmp(found, own, size) == 0 && strncmp(path, own, size) != 0)
        return snprintf(real, PATH_MAX, "/proc/%d/%s", (int)call->supervisor->worker, found + size) < PATH_MAX;
    strcpy(real, found);
    return true;
}

static void check_open(const struct call *call, char *path, int flags) {
    char real[PATH_MAX];
    enum file_access access = (flags & O_ACCMODE) == O_RDONLY ? ACCESS_READ : ACCESS_WRITE;
    if (!resolve(call, path, real)) {
        if (flags & O_CREAT)
            check_entry(call, path);
    } else if (lacks_rule(call, real, access)) {
        report_file(call, real, access);
    }
}

/* Landlock before ABI 3 lets O_TRUNC empty a file that is opened without the right to write. No version of Landlock checks the mode of a new file. */
static int answer_open(const struct call *call, int folder, unsigned argument, int flags, __u64 mode) {
    char path[PATH_MAX];
    int direction = flags & (O_WRONLY | O_RDWR);
    bool creates = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE;
    if (direction == (O_WRONLY | O_RDWR) || (direction == O_RDONLY && flags & O_TRUNC) || (creates && mode & (S_ISUID | S_ISGID))) {
        report(call, "was denied the system call %s with the flags %#o and the mode %#o; no sandbox option allows that", call->name, (unsigned)flags,
               creates ? (unsigned)mode : 0);
        return EPERM;
    }
    if (flags & O_PATH) /* it gives no more than stat does */
        return PROCEED;
    int answer = has_broker(call) ? broker_open(call->notification, path_at(call, folder, argument), flags, (mode_t)mode) : PROCEED;
    if (may_be_denied(call, answer) && read_path(call, folder, argument, path))
        check_open(call, path, flags);
    return answer;
}

static int change_by_broker(const struct call *call, bool has_folders) {
    const __u64 *arguments = call->arguments;
    struct worker_path path = has_folders ? path_at(call, (int)arguments[0], 1) : path_at(call, AT_FDCWD, 0);
    if (is_among(call, " mkdir mkdirat "))
        return broker_mkdir(call->notification, path, (mode_t)arguments[has_folders ? 2 : 1]);
    if (is_among(call, " rmdir "))
        return broker_unlink(call->notification, path, AT_REMOVEDIR);
    if (is_among(call, " unlink unlinkat "))
        return broker_unlink(call->notification, path, has_folders ? (int)arguments[2] : 0);
    struct worker_path target = has_folders ? path_at(call, (int)arguments[2], 3) : path_at(call, AT_FDCWD, 1);
    return broker_rename(call->notification, path, target, is_among(call, " renameat2 ") ? (unsigned)arguments[4] : 0);
}

static int answer_change(const struct call *call) {
    char path[PATH_MAX];
    bool has_folders = is_among(call, " mkdirat unlinkat renameat renameat2 "), renames = is_among(call, " rename renameat renameat2 ");
    int answer = has_broker(call) ? change_by_broker(call, has_folders) : PROCEED;
    for (unsigned i = 0; may_be_denied(call, answer) && i <= renames; i++) {
        int folder = has_folders ? (int)call->arguments[2 * i] : AT_FDCWD;
        if (!read_path(call, folder, has_folders ? 2 * i + 1 : i, path))
            continue;
        bool exists = access(path, F_OK) == 0;
        if (i == 1 || exists != is_among(call, " mkdir mkdirat ")) /* otherwise the call would fail even without a sandbox */
            check_entry(call, path);
    }
    return answer;
}

/* fontconfig tries to make its cache writable. */
static bool changes_mode_of_fonts(const struct call *call) {
    char path[PATH_MAX];
    return is_among(call, " chmod fchmodat ") && read_path(call, AT_FDCWD, is_among(call, " fchmodat "), path) &&
           system_files_is_for_fonts(path);
}

/* ---- threads ---- */

static int answer_new_thread(const struct call *call) {
    if (threads_count(call->supervisor->worker) < MAX_THREADS)
        return PROCEED;
    report(call, "was denied another thread; a sandbox has at most %d", MAX_THREADS);
    return EAGAIN;
}

static bool is_own_thread(const struct call *call, pid_t thread) {
    return syscall(SYS_tgkill, call->supervisor->worker, thread, 0) == 0;
}

/* ---- all calls ---- */

static const char *rule_against(const struct call *call) {
    if (is_among(call, " socket socketpair connect bind listen sendmmsg recvmmsg "))
        return "a sandbox has no network";
    if (is_among(call, " execve execveat fork vfork clone "))
        return "a sandbox starts no programs";
    if (is_among(call, " kill tkill tgkill rt_sigqueueinfo rt_tgsigqueueinfo ptrace process_vm_readv process_vm_writev "))
        return "a sandbox reaches no other process";
    if (is_among(call, " mmap "))
        return "shared anonymous memory would evade the sandbox option memory";
    return "no sandbox option allows that";
}

static bool opens_listener(const struct call *call) {
    return is_among(call, " bind listen ") ||
           (is_among(call, " socket ") && call->arguments[0] == AF_UNIX && (call->arguments[1] & SOCKET_TYPE_MASK) == SOCK_STREAM);
}

static int answer_listener(const struct call *call) {
    const __u64 *arguments = call->arguments;
    if (has_broker(call) && is_among(call, " socket "))
        return broker_socket(call->notification, (int)arguments[1]);
    if (has_broker(call) && is_among(call, " bind "))
        return broker_bind(call->notification, call->thread, (int)arguments[0], arguments[1], (unsigned)arguments[2]);
    return PROCEED;
}

/* Sanitizers and cryptographic libraries switch core files off, and exit if that fails. Core files are off already, and stay off. */
static bool sets_core_limit(const struct call *call) {
    const __u64 *arguments = call->arguments;
    return (is_among(call, " setrlimit ") && arguments[0] == RLIMIT_CORE) ||
           (is_among(call, " prlimit64 ") && arguments[0] == 0 && arguments[1] == RLIMIT_CORE && !arguments[3]);
}

static int answer(const struct call *call, bool may_listen) {
    const __u64 *arguments = call->arguments, thread_flags = CLONE_THREAD | CLONE_FILES;
    if (is_among(call, " openat "))
        return answer_open(call, (int)arguments[0], 1, (int)arguments[2], arguments[3]);
    if (is_among(call, " open "))
        return answer_open(call, AT_FDCWD, 0, (int)arguments[1], arguments[2]);
    if (is_among(call, " creat "))
        return answer_open(call, AT_FDCWD, 0, O_WRONLY | O_CREAT, arguments[1]);
    if (is_among(call, " truncate ") && call->supervisor->guard == GUARD_LANDLOCK && landlock_covers_truncate())
        return answer_open(call, AT_FDCWD, 0, O_WRONLY, 0);
    if (is_among(call, " mkdir mkdirat rmdir unlink unlinkat rename renameat renameat2 "))
        return answer_change(call);
    if (is_among(call, " clone ") && (arguments[0] & thread_flags) == thread_flags)
        return answer_new_thread(call);
    if ((is_among(call, " tkill sched_setaffinity ") && is_own_thread(call, (pid_t)arguments[0])) ||
        (is_among(call, " execve ") && !call->supervisor->has_run_program) || (is_among(call, " mmap ") && !call->supervisor->options->memory_bytes))
        return PROCEED;
    if (may_listen && opens_listener(call))
        return answer_listener(call);
    if (sets_core_limit(call))
        return SUCCEED;
    if (is_among(call, " ioctl ") && (uint8_t)(arguments[1] >> 8) == TERMINAL_IOCTLS)
        return ENOTTY;
    if (is_among(call, PROBED_CALLS))
        return ENOSYS;
    if (!is_among(call, attempts) && !changes_mode_of_fonts(call))
        report(call, "was denied the system call %s; %s", call->name, rule_against(call));
    return EPERM;
}

void supervisor_answer(struct supervisor *supervisor, bool may_listen) {
    struct seccomp_notif request = {0};
    if (ioctl(supervisor->listener, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0)
        return; /* a signal has interrupted the call */
    const char *name = system_call_name(request.data.nr);
    struct call call = {.supervisor = supervisor, .name = name, .thread = (pid_t)request.pid, .arguments = request.data.args,
                        .notification = {supervisor->listener, request.id}};
    int error = name ? answer(&call, may_listen) : ENOSYS; /* a call that is newer than our table fails as on an older kernel */
    if (error == ANSWERED)
        return;
    struct seccomp_notif_resp response = {.id = request.id, .error = error > 0 ? -error : 0};
    response.flags = error == PROCEED ? SECCOMP_USER_NOTIF_FLAG_CONTINUE : 0;
    if (ioctl(supervisor->listener, SECCOMP_IOCTL_NOTIF_SEND, &response) == 0 && request.data.nr == SYS_execve)
        supervisor->has_run_program = true;
}
