/*
 * watchdog/sandbox/filter: from rules about named system calls to a seccomp filter. Nothing here changes
 * the process, so a test can make the filter of any architecture.
 *
 * Linking libseccomp instead would put the duties of the LGPL on everybody who ships a release.
 */
#ifndef HM_WATCHDOG_SANDBOX_FILTER_H
#define HM_WATCHDOG_SANDBOX_FILTER_H

#include <linux/filter.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* ---- architecture.c ---- */

/* A little-endian architecture with 64 bits. */
struct architecture {
    uint32_t id;                        /* AUDIT_ARCH_*; 0: the sandbox does not support it */
    int (*number_of)(const char *name); /* negative: it has no such system call */
};

extern const struct architecture native_architecture;

/* Returns NULL for an unknown number. */
const char *system_call_name(int number);

/* ---- rules.c ---- */

enum { RULE_CONDITIONS = 2 };

/* Holds if the argument, under the mask, has the value. A zeroed condition always holds. */
struct condition {
    unsigned argument;
    uint64_t mask, value;
};

struct rule {
    const char *name;
    struct condition conditions[RULE_CONDITIONS];
    uint16_t error; /* the errno of a call that matches; 0: the call is allowed */
};

struct policy {
    pid_t worker;
    bool has_supervisor; /* without one, a call that matches no rule fails with EPERM */
    /* These matter only without a supervisor. */
    bool may_exec, may_share_memory, landlock_covers_truncate, landlock_covers_signals;
};

typedef void rule_visitor(void *arg, const struct rule *rule);
void rules_each(struct policy policy, rule_visitor *visit, void *arg);

/* ---- filter.c ---- */

struct filter {
    const struct architecture *architecture;
    unsigned length;
    struct sock_filter code[BPF_MAXINSNS];
};

enum { LAST_KNOWN_CALL = 450, TERMINAL_IOCTLS = 'T' };

/* Where no rule matches, a call that is newer than the table fails with ENOSYS, and an ioctl for terminals with ENOTTY.
 * The filter kills a process that makes a call of another architecture. Returns false if it is too long. */
bool filter_build(struct filter *filter, const struct architecture *architecture, struct policy policy);

#endif
