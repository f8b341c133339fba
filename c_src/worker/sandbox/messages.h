/*
 * worker/sandbox/messages: what the watchdog and a process that enters its sandbox send each other.
 *
 *     watchdog    sandbox_filters, with the Landlock ruleset if there is one
 *     process     sandbox_outcome, with the seccomp listener if there is one
 *     watchdog    one byte, if the process may run
 */
#ifndef HM_WORKER_SANDBOX_MESSAGES_H
#define HM_WORKER_SANDBOX_MESSAGES_H

#include <errno.h>
#include <linux/filter.h>
#include <stdbool.h>
#include <stddef.h>

/* An option of prctl that Linux does not have. A filter that needs the second stage fails it with this errno. */
enum { SANDBOX_ASK_STAGE = 0x484d5342, SANDBOX_FIRST_STAGE = EINPROGRESS };

enum { SANDBOX_INSTRUCTIONS = 1024 };

struct sandbox_filter {
    unsigned short length; /* 0: there is none, and loading fails */
    struct sock_filter code[SANDBOX_INSTRUCTIONS];
};

/* The second is for a system that refuses a listener. */
struct sandbox_filters {
    struct sandbox_filter supervised, unsupervised;
};

/* Each is 0 or an errno. */
struct sandbox_outcome {
    int capabilities, landlock, listener, seccomp;
};

/* Both transfer a whole message and a descriptor, which is -1 for none. They return false on failure. */
bool sandbox_send(int peer, const void *message, size_t size, int fd);
bool sandbox_receive(int peer, void *message, size_t size, int *fd);

#endif
