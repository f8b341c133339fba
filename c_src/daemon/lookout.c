#include "daemon/lookout.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/side_thread.h"
#include "launch/name_mark.h"
#include "otp/bifs/metrics_term.h"
#include "otp/typed/typed.h"

enum { BACKLOG = 16, EXCHANGE_MS = 1000, PAUSE_MS = 20 };

struct lookout {
    int fd;
    int waker; /* connects at the close. It is opened early, because descriptors may have run out by then */
    struct sockaddr_un address;
    socklen_t address_size;
    pthread_t thread;
    atomic_bool is_stopping;
    struct metrics metrics;
};

/* Nodes with different epmds may have the same name. */
static socklen_t lookout_address(struct sockaddr_un *address, const char *node, uint16_t epmd_port) {
    char purpose[32];
    snprintf(purpose, sizeof purpose, "lookout-%u", (unsigned)epmd_port);
    return name_mark_address(address, purpose, node);
}

static bool lookout_await(int fd, short events, struct mono deadline) {
    int64_t left_ms = mono_ms_between(mono_now(), deadline);
    return left_ms > 0 && poll(&(struct pollfd){.fd = fd, .events = events}, 1, (int)left_ms) > 0;
}

/* ---- the node's side ---- */

static void lookout_tell(const struct lookout *lookout, int fd) {
    uid_t user;
    if (!platform_peer_user(fd, &user) || (user != 0 && user != geteuid()))
        return;
    hm_build *build = hm_build_new();
    if (build)
        metrics_put_term(&lookout->metrics, build);
    hm_term left = build && !hm_build_error(build) ? hm_build_term(build) : (hm_term){0};
    struct mono deadline = mono_after_ms(mono_now(), EXCHANGE_MS);
    while (left.size && lookout_await(fd, POLLOUT, deadline)) {
        ssize_t sent = send(fd, left.bytes, left.size, MSG_NOSIGNAL);
        if (sent <= 0)
            break;
        left = (hm_term){left.bytes + sent, left.size - (size_t)sent};
    }
    hm_build_free(build);
}

/* The pause keeps the thread from spinning when descriptors have run out, or when somebody connects in a loop. */
static void *lookout_run(void *arg) {
    struct lookout *lookout = arg;
    for (;;) {
        poll(&(struct pollfd){.fd = lookout->fd, .events = POLLIN}, 1, -1);
        if (lookout->is_stopping)
            return NULL;
        int fd = platform_accept(lookout->fd);
        if (fd >= 0) {
            lookout_tell(lookout, fd);
            close(fd);
        }
        poll(NULL, 0, PAUSE_MS);
    }
}

static void lookout_free(struct lookout *lookout) {
    if (lookout->fd >= 0)
        close(lookout->fd);
    if (lookout->waker >= 0)
        close(lookout->waker);
    metrics_fini(&lookout->metrics);
    free(lookout);
}

struct lookout *lookout_open(hm_node *node, uint16_t epmd_port) {
    struct sockaddr_un address;
    socklen_t size = typed_can_hold_thread(node) ? lookout_address(&address, hm_node_name_of(node), epmd_port) : 0;
    struct lookout *lookout = size ? calloc(1, sizeof *lookout) : NULL;
    if (!lookout)
        return NULL;
    lookout->address = address;
    lookout->address_size = size;
    lookout->fd = platform_socket(AF_UNIX, SOCK_STREAM, 0);
    lookout->waker = platform_socket(AF_UNIX, SOCK_STREAM, 0);
    if (lookout->fd >= 0 && lookout->waker >= 0 && bind(lookout->fd, (struct sockaddr *)&address, size) == 0 && listen(lookout->fd, BACKLOG) == 0 &&
        typed_add_metrics(node, &lookout->metrics) == HM_OK && side_thread_start(&lookout->thread, lookout_run, lookout) == 0)
        return lookout;
    lookout_free(lookout);
    return NULL;
}

void lookout_close(struct lookout *lookout) {
    if (!lookout)
        return;
    lookout->is_stopping = true;
    /* This ends the thread's poll, which shutdown does not under gVisor. If the backlog is full, the thread is awake anyway. */
    (void)!connect(lookout->waker, (struct sockaddr *)&lookout->address, lookout->address_size);
    pthread_join(lookout->thread, NULL);
    lookout_free(lookout);
}

/* ---- a command's side ---- */

/* Anybody can take a free address. Root has to believe any user, because it does not know the node's. */
static bool lookout_is_credible(int fd) {
    uid_t user;
    return platform_peer_user(fd, &user) && (geteuid() == 0 || user == geteuid());
}

static bool lookout_read(int fd, struct writer *answer) {
    struct mono deadline = mono_after_ms(mono_now(), EXCHANGE_MS);
    char part[16 * 1024];
    while (!answer->error && lookout_await(fd, POLLIN, deadline)) {
        ssize_t size = recv(fd, part, sizeof part, 0);
        if (size <= 0)
            return size == 0 && answer->size > 0;
        writer_put(answer, part, (size_t)size);
    }
    return false;
}

bool lookout_ask(const char *node, uint16_t epmd_port, struct writer *answer) {
    struct sockaddr_un address;
    socklen_t size = lookout_address(&address, node, epmd_port);
    int fd = size ? platform_socket(AF_UNIX, SOCK_STREAM, 0) : -1;
    if (fd < 0)
        return false;
    bool has_answer = connect(fd, (struct sockaddr *)&address, size) == 0 && lookout_is_credible(fd) && lookout_read(fd, answer);
    close(fd);
    return has_answer;
}
