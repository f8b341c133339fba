/*
 * base/platform_poller: waits for many descriptors without an event loop.
 *
 * In platform_epoll.c, idle descriptors cost nothing. platform_poll.c is the portable version.
 * One thread waits. Any thread may arm and remove descriptors meanwhile. Events are those of poll(2).
 */
#ifndef HM_BASE_PLATFORM_POLLER_H
#define HM_BASE_PLATFORM_POLLER_H

#include <poll.h>
#include <stdint.h>

enum { PLATFORM_POLLER_EVENTS = 64 };

struct platform_poller;

struct platform_event {
    int fd, events;
    uint32_t tag;
};

/* Returns NULL on failure. A poller lives until the process exits. */
struct platform_poller *platform_poller_new(void);
/* Requests one event, and replaces the descriptor's previous request. Errors and hang-ups are always
 * reported. Returns 0 or an errno. EPERM means that the descriptor is always ready, like a regular file. */
int platform_poller_arm(struct platform_poller *poller, struct platform_event request);
void platform_poller_remove(struct platform_poller *poller, int fd);
/* Returns the number of events, which may be 0, or -1 and errno. An event has the tag of its request.
 * That request may have been replaced or removed since. */
int platform_poller_wait(struct platform_poller *poller, struct platform_event events[PLATFORM_POLLER_EVENTS]);

#endif
