/*
 * The system calls that a sandboxed worker may make without asking the supervisor. They act on the worker itself or on its open descriptors, or they only
 * read information.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "watchdog/sandbox/filter.h"
#include "worker/sandbox/messages.h"

/* A name that this architecture lacks is skipped. */
static const char always[] =
    /* memory */
    " brk munmap mremap mprotect msync mincore mlock munlock membarrier get_mempolicy"
    /* threads */
    " futex futex_waitv set_robust_list set_tid_address rseq arch_prctl sched_yield exit exit_group restart_syscall"
    /* signals and time */
    " rt_sigaction rt_sigprocmask rt_sigreturn rt_sigpending rt_sigsuspend rt_sigtimedwait sigaltstack signalfd4 pause alarm getitimer setitimer"
    " timer_create timer_settime timer_gettime timer_getoverrun timer_delete timerfd_create timerfd_settime timerfd_gettime"
    " clock_gettime clock_getres clock_nanosleep nanosleep gettimeofday time times"
    /* descriptors */
    " read readv pread64 preadv preadv2 write writev pwrite64 pwritev pwritev2 lseek close close_range dup dup2 dup3 pipe pipe2 eventfd eventfd2"
    " poll ppoll select pselect6 epoll_create epoll_create1 epoll_ctl epoll_wait epoll_pwait epoll_pwait2"
    " fsync fdatasync ftruncate fallocate fadvise64 flock getdents getdents64 sendfile copy_file_range splice tee sync_file_range"
    /* The only sockets are Unix stream sockets, which ignore an address in sendto and sendmsg. */
    " accept accept4 recvfrom recvmsg sendto sendmsg shutdown getsockname getpeername getsockopt setsockopt"
    /* information */
    " stat lstat fstat newfstatat statx statfs fstatfs access faccessat faccessat2 readlink readlinkat fchdir umask"
    " getpid gettid getppid getpgrp getuid geteuid getgid getegid getresuid getresgid getgroups getrlimit getrusage getpriority getcpu getrandom uname"
    " sysinfo sched_getaffinity sched_getparam sched_getscheduler sched_get_priority_min sched_get_priority_max wait4 waitid ";

/* Libraries try these calls and can do without them. They fail as on a kernel that lacks them, and without a report. */
static const char optional[] =
    " openat2 io_uring_setup io_setup pidfd_open pkey_alloc set_mempolicy mbind move_pages readahead memfd_create memfd_secret vmsplice mlock2"
    " inotify_init inotify_init1 name_to_handle_at perf_event_open userfaultfd sched_getattr ";

/* FICLONE, FS_IOC_GETFLAGS and FS_IOC_FIEMAP of linux/fs.h, which clashes with the C library's headers */
#define CLONE_FILE 0x40049409U
#define GET_FILE_FLAGS 0x80086601U
#define MAP_EXTENTS 0xc020660bU

#define ALLOW_IF(call, ...) {.name = call, .conditions = {__VA_ARGS__}}
#define EQUALS(call, argument, value) ALLOW_IF(call, {argument, UINT32_MAX, (uint32_t)(value)})
#define FAILS(call, argument, value, number) \
    {.name = call, .conditions = {{argument, UINT32_MAX, value}}, .error = number}
#define UNIX_STREAM(call) ALLOW_IF(call, {0, UINT64_MAX, AF_UNIX}, {1, SOCKET_TYPE_MASK, SOCK_STREAM})

enum { SOCKET_TYPE_MASK = 0xf, NAME_A_MAPPING = 0x53564d41 /* PR_SET_VMA */, COUNT_UNSENT = 0x894B /* SIOCOUTQNSD */ };

static const struct rule conditional[] = {
    /* Shared anonymous memory stays allocated while one page of it is mapped, so it would evade the memory limit. */
    ALLOW_IF("mmap", {3, MAP_SHARED, 0}),
    ALLOW_IF("mmap", {3, MAP_ANONYMOUS, 0}),
    ALLOW_IF("madvise", {2, ~31U, 0}), /* root can take pages out of service with a higher advice number */
    /* F_SETOWN, F_SETSIG and F_SETLEASE are not allowed, because they signal or block other processes. */
    EQUALS("fcntl", 1, F_DUPFD),
    EQUALS("fcntl", 1, F_DUPFD_CLOEXEC),
    EQUALS("fcntl", 1, F_GETFD),
    EQUALS("fcntl", 1, F_SETFD),
    EQUALS("fcntl", 1, F_GETFL),
    EQUALS("fcntl", 1, F_SETFL),
    EQUALS("fcntl", 1, F_GETLK),
    EQUALS("fcntl", 1, F_SETLK),
    EQUALS("fcntl", 1, F_SETLKW),
    EQUALS("fcntl", 1, F_OFD_GETLK),
    EQUALS("fcntl", 1, F_OFD_SETLK),
    EQUALS("fcntl", 1, F_OFD_SETLKW),
    EQUALS("ioctl", 1, FIONREAD),
    EQUALS("ioctl", 1, FIONBIO),
    EQUALS("ioctl", 1, FIOCLEX),
    EQUALS("ioctl", 1, FIONCLEX),
    EQUALS("ioctl", 1, TIOCOUTQ),
    EQUALS("ioctl", 1, COUNT_UNSENT), /* a stop asks whether the VM is still reading */
    EQUALS("prctl", 0, PR_SET_NAME),
    EQUALS("prctl", 0, PR_GET_NAME),
    EQUALS("prctl", 0, PR_GET_DUMPABLE),
    EQUALS("prctl", 0, PR_CAPBSET_READ),
    EQUALS("prctl", 0, NAME_A_MAPPING),
    EQUALS("sched_setaffinity", 0, 0),
    EQUALS("kill", 0, 0),
    EQUALS("getpgid", 0, 0), /* musl needs these two */
    EQUALS("get_robust_list", 0, 0),
    EQUALS("getsid", 0, 0),
    UNIX_STREAM("socketpair"),
    ALLOW_IF("prlimit64", {0, UINT64_MAX, 0}, {2, UINT64_MAX, 0}), /* reads the worker's own limits */
    /* The answers of a file system without these features */
    FAILS("ioctl", 1, CLONE_FILE, EOPNOTSUPP),
    FAILS("ioctl", 1, GET_FILE_FLAGS, ENOTTY),
    FAILS("ioctl", 1, MAP_EXTENTS, EOPNOTSUPP),
    {.name = "clone3", .error = ENOSYS}, /* a filter cannot read its flags; the C library falls back to clone */
};

static void visit_names(const char *names, uint16_t error, rule_visitor *visit, void *arg) {
    char name[32];
    for (int size; sscanf(names, "%31s%n", name, &size) == 1; names += size)
        visit(arg, &(struct rule){.name = name, .error = error});
}

/* ---- without a supervisor: the answers of supervisor.c, as far as a filter can give them ---- */

static const struct rule unsupervised[] = {
    ALLOW_IF("clone", {0, CLONE_THREAD | CLONE_FILES, CLONE_THREAD | CLONE_FILES}),
    ALLOW_IF("creat", {1, S_ISUID | S_ISGID, 0}),
    EQUALS("setrlimit", 0, RLIMIT_CORE), /* the hard limit is 0, and raising it needs a capability */
    ALLOW_IF("prlimit64", {0, UINT64_MAX, 0}, {1, UINT32_MAX, RLIMIT_CORE}),
    /* The second stage forbids these, and execve (worker/sandbox/enter.h). */
    UNIX_STREAM("socket"),
    {.name = "bind"},
    {.name = "listen"},
    ALLOW_IF("seccomp", {0, UINT32_MAX, SECCOMP_SET_MODE_FILTER}, {1, UINT32_MAX, SECCOMP_FILTER_FLAG_TSYNC}),
};

/* Allows what answer_open allows. The mode follows the flags, and counts only for a new file. */
static void visit_open(const char *call, unsigned flags, rule_visitor *visit, void *arg) {
    const uint64_t creates = O_CREAT | (O_TMPFILE & ~O_DIRECTORY);
    for (unsigned direction = O_RDONLY; direction <= O_RDWR; direction++) {
        uint64_t mask = O_WRONLY | O_RDWR | (direction == O_RDONLY ? O_TRUNC : 0);
        visit(arg, &(struct rule)ALLOW_IF(call, {flags, mask | creates, direction}));
        visit(arg, &(struct rule)ALLOW_IF(call, {flags, mask, direction}, {flags + 1, S_ISUID | S_ISGID, 0}));
    }
}

static void visit_unsupervised(struct policy policy, rule_visitor *visit, void *arg) {
    for (size_t i = 0; i < sizeof unsupervised / sizeof *unsupervised; i++)
        visit(arg, &unsupervised[i]);
    visit_open("open", 1, visit, arg);
    visit_open("openat", 2, visit, arg);
    visit_names("getcwd chdir mkdir mkdirat rmdir unlink unlinkat rename renameat renameat2", 0, visit, arg);
    visit(arg, &(struct rule)EQUALS("sched_setaffinity", 0, policy.worker));
    if (policy.landlock_covers_signals)
        visit_names("tkill", 0, visit, arg);
    else
        visit(arg, &(struct rule)EQUALS("tkill", 0, policy.worker));
    if (policy.landlock_covers_truncate)
        visit_names("truncate", 0, visit, arg);
    if (policy.may_share_memory)
        visit_names("mmap", 0, visit, arg);
    if (policy.may_exec)
        visit_names("execve", 0, visit, arg);
}

/* ---- all rules ---- */

void rules_each(struct policy policy, rule_visitor *visit, void *arg) {
    for (size_t i = 0; i < sizeof conditional / sizeof *conditional; i++)
        visit(arg, &conditional[i]);
    visit(arg, &(struct rule)EQUALS("kill", 0, policy.worker));
    visit(arg, &(struct rule)EQUALS("kill", 0, -policy.worker));
    visit(arg, &(struct rule)EQUALS("tgkill", 0, policy.worker));
    visit_names(always, 0, visit, arg);
    visit_names(optional, ENOSYS, visit, arg);
    visit_names("getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr", EOPNOTSUPP, visit, arg);
    uint16_t stage = policy.has_supervisor ? EINVAL : SANDBOX_FIRST_STAGE;
    visit(arg, &(struct rule)FAILS("prctl", 0, SANDBOX_ASK_STAGE, stage));
    if (!policy.has_supervisor)
        visit_unsupervised(policy, visit, arg);
}
