/*
 * watchdog/sandbox/broker: enforces the rules for files on a system without Landlock. The watchdog performs the
 * worker's system call itself, on its own copy of the path. The kernel never runs the worker's call, because
 * another thread could change the path after the check. Changes of modes and times always come here, because Landlock does not check them.
 * Rules match by inode, as those of Landlock do.
 */
#ifndef HM_WATCHDOG_SANDBOX_BROKER_H
#define HM_WATCHDOG_SANDBOX_BROKER_H

#include <sys/stat.h>

#include "watchdog/sandbox/lookup.h"

/* The answers to a system call, besides an errno. */
enum {
    PROCEED = 0,  /* the kernel runs the call */
    SUCCEED = -1, /* the kernel skips it, and returns 0 */
    ANSWERED = -2 /* the worker has its result already */
};

struct notification {
    int listener;
    uint64_t id;
};

/* A call of the chmod family, or utimensat. */
struct attribute_change {
    struct worker_path path;
    bool is_descriptor, sets_times;
    mode_t mode;
    uint64_t times; /* their address in the worker; 0: now */
    int flags;
};

/* Turns this process's capabilities off. Returns NULL, or why the broker cannot work here. */
const char *broker_start(pid_t worker, int listener);
/* stat(2) for a link in the VM's /proc. Only a process that has the VM's capabilities may follow it. */
int broker_stat_of_vm(const char *link, struct stat *status);

/* Each returns an answer, and never PROCEED. */
int broker_open(struct notification call, struct worker_path path, int flags, mode_t mode);
int broker_mkdir(struct notification call, struct worker_path path, mode_t mode);
int broker_unlink(struct notification call, struct worker_path path, int flags);
int broker_rename(struct notification call, struct worker_path from, struct worker_path to, unsigned flags);
int broker_change_attributes(struct notification call, struct attribute_change change);
/* For the socket on which a starting worker listens. Only an abstract address is allowed, since a path makes a file. */
int broker_socket(struct notification call, int type);
int broker_bind(struct notification call, pid_t thread, int fd, uint64_t address, unsigned size);

#endif
