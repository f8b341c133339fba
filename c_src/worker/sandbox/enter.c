#include "worker/sandbox/enter.h"

#include <linux/capability.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/platform.h"
#include "worker/sandbox/messages.h"

enum { LANDLOCK_RESTRICT_SELF = 446, WAIT_KILLABLE_RECV = 1 << 5 };

static int error_of(long result) {
    return result < 0 ? errno : 0;
}

static int load_filter(struct sock_filter *code, unsigned short length, unsigned flags) {
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &(struct sock_fprog){length, code});
}

/* This also empties the ambient set. With no_new_privs, not even root regains any by exec. A service without
 * capabilities may be forbidden to call capset, as by systemd's SystemCallFilter=~@privileged. */
int sandbox_drop_capabilities(void) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[2] = {{0}}, none[2] = {{0}};
    if (syscall(SYS_capget, &header, held) == 0 && !held[0].permitted && !held[1].permitted)
        return 0;
    return error_of(syscall(SYS_capset, &header, none));
}

int sandbox_use_capabilities(bool uses) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[2] = {{0}};
    if (syscall(SYS_capget, &header, held) != 0)
        return errno;
    if (!held[0].permitted && !held[1].permitted)
        return 0;
    for (size_t i = 0; i < 2; i++)
        held[i].effective = uses ? held[i].permitted : 0;
    return error_of(syscall(SYS_capset, &header, held));
}

/* Before Linux 5.19, a signal can interrupt a call that the watchdog is already performing. */
static int load_with_listener(struct sandbox_filter *filter) {
    int listener = load_filter(filter->code, filter->length, SECCOMP_FILTER_FLAG_NEW_LISTENER | WAIT_KILLABLE_RECV);
    return listener >= 0 ? listener : load_filter(filter->code, filter->length, SECCOMP_FILTER_FLAG_NEW_LISTENER);
}

static bool restrict_self(int watchdog) {
    struct sandbox_filters filters;
    int ruleset;
    if (!sandbox_receive(watchdog, &filters, sizeof filters, &ruleset))
        return false;
    struct sandbox_outcome outcome = {.capabilities = sandbox_drop_capabilities()};
    if (ruleset >= 0) {
        outcome.landlock = error_of(syscall(LANDLOCK_RESTRICT_SELF, ruleset, 0));
        close(ruleset);
    }
    int listener = load_with_listener(&filters.supervised);
    outcome.listener = error_of(listener);
    if (listener < 0)
        outcome.seccomp = error_of(load_filter(filters.unsupervised.code, filters.unsupervised.length, 0));
    bool is_sent = sandbox_send(watchdog, &outcome, sizeof outcome, listener);
    if (listener >= 0)
        close(listener);
    return is_sent;
}

bool sandbox_enter_from(int watchdog) {
    char go;
    platform_end_first(); /* the worker cannot write to /proc later */
    bool may_run = prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && restrict_self(watchdog) && read(watchdog, &go, 1) == 1;
    close(watchdog);
    return may_run;
}

/* ---- the second stage ---- */

/* The first stage has already refused the calls of other architectures. */
#define LOAD_NUMBER BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr))
#define FORBID(number) \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM)
#define ALLOW_OTHERS BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static void add_filter(struct sock_filter *code, unsigned short length) {
    if (error_of(prctl(SANDBOX_ASK_STAGE, 0, 0, 0, 0)) != SANDBOX_FIRST_STAGE)
        return;
    if (load_filter(code, length, SECCOMP_FILTER_FLAG_TSYNC) != 0) {
        fputs("hermod: cannot load the sandbox's second seccomp filter\n", stderr);
        _exit(EXIT_FAILURE);
    }
}

void sandbox_forbid_programs(void) {
    struct sock_filter code[] = {LOAD_NUMBER, FORBID(SYS_execve), ALLOW_OTHERS};
    add_filter(code, sizeof code / sizeof *code);
}

void sandbox_forbid_sockets(void) {
    struct sock_filter code[] = {LOAD_NUMBER,        FORBID(SYS_socket),  FORBID(SYS_bind),
                                 FORBID(SYS_listen), FORBID(SYS_seccomp), ALLOW_OTHERS};
    add_filter(code, sizeof code / sizeof *code);
}
