/* base/platform_poller.h with poll(2). Each wait takes time in proportion to the number of descriptors. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/platform_poller.h"

struct request {
    enum { REQUEST_NONE, REQUEST_ARMED, REQUEST_POLLED } state;
    short events;
    uint32_t tag;
};

struct platform_poller {
    pthread_mutex_t lock;
    struct request *by_fd;
    size_t capacity;
    int wake[2];
    /* The results of the last poll that are not reported yet. Only the waiting thread uses them. */
    struct pollfd *polled;
    nfds_t polled_count;
};

struct platform_poller *platform_poller_new(void) {
    struct platform_poller *poller = calloc(1, sizeof *poller);
    if (!poller || pipe(poller->wake) != 0) {
        free(poller);
        return NULL;
    }
    pthread_mutex_init(&poller->lock, NULL);
    for (int i = 0; i < 2; i++) {
        fcntl(poller->wake[i], F_SETFD, FD_CLOEXEC);
        fcntl(poller->wake[i], F_SETFL, O_NONBLOCK);
    }
    return poller;
}

static bool poller_grow(struct platform_poller *poller, size_t capacity) {
    struct request *grown = realloc(poller->by_fd, capacity * sizeof *grown);
    if (!grown)
        return false;
    poller->by_fd = grown;
    while (poller->capacity < capacity)
        grown[poller->capacity++].state = REQUEST_NONE;
    return true;
}

static int poller_set(struct platform_poller *poller, size_t fd, struct request request) {
    pthread_mutex_lock(&poller->lock);
    bool fits = fd < poller->capacity || poller_grow(poller, 2 * fd + 1);
    if (fits)
        poller->by_fd[fd] = request;
    pthread_mutex_unlock(&poller->lock);
    (void)!write(poller->wake[1], "", 1);
    return fits ? 0 : ENOMEM;
}

int platform_poller_arm(struct platform_poller *poller, struct platform_event request) {
    struct request armed = {REQUEST_ARMED, (short)request.events, request.tag};
    return poller_set(poller, (size_t)request.fd, armed);
}

void platform_poller_remove(struct platform_poller *poller, int fd) {
    poller_set(poller, (size_t)fd, (struct request){.state = REQUEST_NONE});
}

/* The caller holds the lock, which is released during the wait. Returns 0 or an errno. */
static int poller_poll(struct platform_poller *poller) {
    struct pollfd *polled = realloc(poller->polled, (poller->capacity + 1) * sizeof *polled);
    nfds_t count = 0;
    char wakes[256];
    if (!polled)
        return ENOMEM;
    poller->polled = polled;
    for (size_t fd = 0; fd < poller->capacity; fd++) {
        if (poller->by_fd[fd].state != REQUEST_NONE) {
            poller->by_fd[fd].state = REQUEST_POLLED;
            polled[count++] = (struct pollfd){.fd = (int)fd, .events = poller->by_fd[fd].events};
        }
    }
    polled[count] = (struct pollfd){.fd = poller->wake[0], .events = POLLIN};
    pthread_mutex_unlock(&poller->lock);
    int error = poll(polled, count + 1, -1) < 0 ? errno : 0;
    if (polled[count].revents)
        (void)!read(poller->wake[0], wakes, sizeof wakes);
    pthread_mutex_lock(&poller->lock);
    poller->polled_count = error ? 0 : count;
    return error;
}

int platform_poller_wait(struct platform_poller *poller, struct platform_event events[PLATFORM_POLLER_EVENTS]) {
    pthread_mutex_lock(&poller->lock);
    int count = 0, error = poller->polled_count ? 0 : poller_poll(poller);
    while (poller->polled_count && count < PLATFORM_POLLER_EVENTS) {
        const struct pollfd *result = &poller->polled[--poller->polled_count];
        struct request *request = &poller->by_fd[result->fd];
        if (result->revents && request->state == REQUEST_POLLED) {
            request->state = REQUEST_NONE;
            events[count++] = (struct platform_event){result->fd, result->revents, request->tag};
        }
    }
    pthread_mutex_unlock(&poller->lock);
    errno = error;
    return error ? -1 : count;
}
