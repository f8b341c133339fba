/*
 * channels/websocket/reserve: keeps some file descriptors free for nodes, --metrics and files.
 *
 * A new descriptor gets the lowest free number. So the reserve is the highest numbers below the limit, and nothing has to count the
 * process's descriptors. One thread.
 *
 * If `ulimit -n` is below 128, the reserve is a quarter of it. At the limit, the node answers 8 connections at a time, and the others wait in the
 * kernel's backlog. While they wait, it closes a connection that sends no request within a second, or sooner if many are silent.
 */
#ifndef HM_CHANNELS_WEBSOCKET_RESERVE_H
#define HM_CHANNELS_WEBSOCKET_RESERVE_H

#include <stdbool.h>

struct reserve {
    int first, count; /* their sum is the limit of open files */
    bool was_near;    /* a browser has come close to it. Until then, a check needs no system call */
};

/* Reads the limit. The reserve follows a limit that is raised later, but not one that is lowered. */
void reserve_init(struct reserve *reserve);
/* Whether a browser may keep this new descriptor. The caller is about to close `closing' others, which count as free. */
bool reserve_allows(struct reserve *reserve, int fd, int closing);

#endif
