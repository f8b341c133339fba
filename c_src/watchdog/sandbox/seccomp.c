/*
 * The system calls that a sandboxed worker may make without asking the supervisor. They act on the worker itself or on its open descriptors, or they only
 * read information.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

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
    " fsync fdatasync ftruncate fallocate fadvise64 flock getdents getdents64 sendfile copy_file_range"
    /* The only sockets are Unix stream sockets, which ignore an address in sendto and sendmsg. */
    " accept accept4 recvfrom recvmsg sendto sendmsg shutdown getsockname getpeername getsockopt setsockopt"
    /* information */
    " stat lstat fstat newfstatat statx statfs fstatfs access faccessat faccessat2 readlink readlinkat getcwd chdir fchdir umask"
    " getpid gettid getppid getpgrp getuid geteuid getgid getegid getresuid getresgid getgroups getrlimit getrusage getpriority getcpu getrandom uname"
    " sysinfo sched_getaffinity sched_getparam sched_getscheduler sched_get_priority_min sched_get_priority_max wait4 waitid"
    /* the last step of sandbox_enter */
    " landlock_restrict_self ";

/* A worker cannot run without these. If there is a supervisor, it decides each call. */
static const char without_supervisor[] = " execve open openat creat mkdir mkdirat rmdir unlink unlinkat rename renameat renameat2 bind listen tkill ";

/* The call is allowed if this argument, under the mask, has the value. */
struct condition {
    const char *name;
    unsigned argument;
    uint32_t mask, value;
};

#define EQUALS(name, argument, value) {name, argument, UINT32_MAX, (uint32_t)(value)}

enum { SOCKET_TYPE_MASK = 0xf, NAME_A_MAPPING = 0x53564d41 /* PR_SET_VMA */ };

static const struct condition conditions[] = {
    /* Shared anonymous memory stays allocated while one page of it is mapped, so it would evade the memory limit. */
    {"mmap", 3, MAP_SHARED, 0},
    {"mmap", 3, MAP_ANONYMOUS, 0},
    {"madvise", 2, ~31U, 0}, /* root can take pages out of service with a higher advice number */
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
    EQUALS("prctl", 0, PR_SET_NAME),
    EQUALS("prctl", 0, PR_GET_NAME),
    EQUALS("prctl", 0, PR_GET_DUMPABLE),
    EQUALS("prctl", 0, PR_CAPBSET_READ),
    EQUALS("prctl", 0, NAME_A_MAPPING),
    EQUALS("sched_setaffinity", 0, 0),
    EQUALS("kill", 0, 0),
};

bool system_call_is_among(const char *name, const char *names) {
    char word[64];
    snprintf(word, sizeof word, " %s ", name);
    return strstr(names, word) != NULL;
}

/* A rule that cannot be added leaves its system call denied. */
static void add_rule(scmp_filter_ctx filter, uint32_t action, const char *name, unsigned count, const struct scmp_arg_cmp *comparisons) {
    int number = seccomp_syscall_resolve_name(name);
    if (number >= 0)
        seccomp_rule_add_array(filter, action, number, count, comparisons);
}

static void allow_all(scmp_filter_ctx filter, const char *names) {
    char name[32];
    for (int size; sscanf(names, "%31s%n", name, &size) == 1; names += size)
        add_rule(filter, SCMP_ACT_ALLOW, name, 0, NULL);
}

static void allow_if(scmp_filter_ctx filter, struct condition condition) {
    add_rule(filter, SCMP_ACT_ALLOW, condition.name, 1, &SCMP_CMP(condition.argument, SCMP_CMP_MASKED_EQ, condition.mask, condition.value));
}

static void allow_unix_stream(scmp_filter_ctx filter, const char *name) {
    const struct scmp_arg_cmp kind[] = {SCMP_A0(SCMP_CMP_EQ, AF_UNIX, 0), SCMP_A1(SCMP_CMP_MASKED_EQ, SOCKET_TYPE_MASK, SOCK_STREAM)};
    add_rule(filter, SCMP_ACT_ALLOW, name, 2, kind);
}

static void add_rules(scmp_filter_ctx filter, bool has_supervisor) {
    const struct scmp_arg_cmp only_reads_own[] = {SCMP_A0(SCMP_CMP_EQ, 0, 0), SCMP_A2(SCMP_CMP_EQ, 0, 0)};
    allow_all(filter, always);
    for (size_t i = 0; i < sizeof conditions / sizeof *conditions; i++)
        allow_if(filter, conditions[i]);
    allow_if(filter, (struct condition)EQUALS("kill", 0, getpid()));
    allow_if(filter, (struct condition)EQUALS("kill", 0, -getpid()));
    allow_if(filter, (struct condition)EQUALS("tgkill", 0, getpid()));
    allow_unix_stream(filter, "socketpair");
    add_rule(filter, SCMP_ACT_ALLOW, "prlimit64", 2, only_reads_own);
    add_rule(filter, SCMP_ACT_ERRNO(ENOSYS), "clone3", 0, NULL); /* a filter cannot read its flags; the C library falls back to clone */
    if (has_supervisor)
        return;
    allow_all(filter, without_supervisor);
    allow_unix_stream(filter, "socket");
    allow_if(filter, (struct condition){"clone", 0, CLONE_THREAD, CLONE_THREAD});
}

/* seccomp_load makes no listener for a default action, so the program is exported and loaded here. Returns the result of seccomp(2). */
static int load(scmp_filter_ctx filter, unsigned flags) {
    static struct sock_filter instructions[BPF_MAXINSNS];
    int file = (int)syscall(SYS_memfd_create, "filter", 0);
    if (file < 0)
        return -1;
    ssize_t size = seccomp_export_bpf(filter, file) == 0 ? pread(file, instructions, sizeof instructions, 0) : 0;
    close(file);
    struct sock_fprog program = {.len = size > 0 ? (unsigned short)((size_t)size / sizeof *instructions) : 0, .filter = instructions};
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

int system_calls_restrict(int *listener) {
    scmp_filter_ctx filter = seccomp_init(listener ? SCMP_ACT_NOTIFY : SCMP_ACT_ERRNO(EPERM));
    if (!filter)
        return ENOSYS;
    seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS);
    add_rules(filter, listener != NULL);
    int result = load(filter, listener ? SECCOMP_FILTER_FLAG_NEW_LISTENER : 0);
    int error = result < 0 ? errno : 0;
    if (listener)
        *listener = result;
    seccomp_release(filter);
    return error;
}
