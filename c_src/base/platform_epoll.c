/* base/platform_poller.h on Linux, where epoll's events have the same values as poll's. */
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>

#include "base/platform_poller.h"

struct platform_poller {
    int fd;
};

struct platform_poller *platform_poller_new(void) {
    struct platform_poller *poller = malloc(sizeof *poller);
    if (!poller)
        return NULL;
    poller->fd = epoll_create1(EPOLL_CLOEXEC);
    if (poller->fd >= 0)
        return poller;
    free(poller);
    return NULL;
}

int platform_poller_arm(struct platform_poller *poller, struct platform_event request) {
    struct epoll_event event = {.events = (uint32_t)request.events | EPOLLONESHOT,
                                .data.u64 = (uint64_t)request.tag << 32 | (uint32_t)request.fd};
    if (epoll_ctl(poller->fd, EPOLL_CTL_MOD, request.fd, &event) == 0)
        return 0;
    return errno == ENOENT && epoll_ctl(poller->fd, EPOLL_CTL_ADD, request.fd, &event) == 0 ? 0 : errno;
}

void platform_poller_remove(struct platform_poller *poller, int fd) {
    epoll_ctl(poller->fd, EPOLL_CTL_DEL, fd, NULL);
}

int platform_poller_wait(struct platform_poller *poller, struct platform_event events[PLATFORM_POLLER_EVENTS]) {
    struct epoll_event ready[PLATFORM_POLLER_EVENTS];
    int count = epoll_wait(poller->fd, ready, PLATFORM_POLLER_EVENTS, -1);
    for (int i = 0; i < count; i++) {
        uint64_t data = ready[i].data.u64;
        events[i] = (struct platform_event){(int)(uint32_t)data, (int)ready[i].events, (uint32_t)(data >> 32)};
    }
    return count;
}
