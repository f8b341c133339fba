/*
 * nif/select: enif_select, with one thread that polls. The thread starts with the first selection.
 *
 * A selection produces one message. The message is written under the lock, so a cancellation that finds no selection returns after the message was sent.
 * The thread applies a result of poll only to the selection that it polled for. So the library may close a descriptor at once, and `stop` is always called
 * directly.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "nif/fatal.h"
#include "nif/questions.h"
#include "nif/resources.h"

enum { WAYS = 3 };

static const struct {
    int mode, cancelled;
    short events, revents;
    const char *atom;
} ways[WAYS] = {
    {ERL_NIF_SELECT_READ, ERL_NIF_SELECT_READ_CANCELLED, POLLIN, POLLIN | POLLHUP | POLLERR | POLLNVAL, "ready_input"},
    {ERL_NIF_SELECT_WRITE, ERL_NIF_SELECT_WRITE_CANCELLED, POLLOUT, POLLOUT | POLLHUP | POLLERR | POLLNVAL, "ready_output"},
    {ERL_NIF_SELECT_ERROR, ERL_NIF_SELECT_ERROR_CANCELLED, 0, POLLHUP | POLLERR | POLLNVAL, "ready_error"},
};

struct selection {
    ErlNifEnv env;
    ERL_NIF_TERM delivery; /* {Pid, Message}, or TERM_NONE */
    bool is_polled;
};

/* Exists from the first selection of a descriptor until ERL_NIF_SELECT_STOP. */
struct watch {
    int fd;
    struct resource *resource; /* the watch holds a reference */
    struct selection selections[WAYS];
    UT_hash_handle hh;
};

static struct {
    pthread_mutex_t lock;
    struct watch *watches;
    bool has_thread;
    int wake[2];
} selects = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- the caller holds the lock ---- */

static struct watch *watch_find(int fd) {
    struct watch *watch;
    HASH_FIND_INT(selects.watches, &fd, watch);
    return watch;
}

/* Returns whether the selection was active. */
static bool selection_clear(struct selection *selection) {
    bool was_active = selection->delivery != TERM_NONE;
    enif_clear_env(&selection->env);
    selection->delivery = TERM_NONE;
    selection->is_polled = false;
    return was_active;
}

/* `polled` must have space for all watches. Returns the number of entries filled. */
static nfds_t watches_collect(struct pollfd *polled) {
    nfds_t count = 0;
    for (struct watch *watch = selects.watches; watch; watch = watch->hh.next) {
        bool is_active = false;
        polled[count] = (struct pollfd){.fd = watch->fd};
        for (int way = 0; way < WAYS; way++) {
            struct selection *selection = &watch->selections[way];
            selection->is_polled = selection->delivery != TERM_NONE;
            if (selection->is_polled) {
                polled[count].events = (short)(polled[count].events | ways[way].events);
                is_active = true;
            }
        }
        count += is_active;
    }
    return count;
}

static void watch_notify(const struct pollfd *result) {
    struct watch *watch = result->revents ? watch_find(result->fd) : NULL;
    for (int way = 0; watch && way < WAYS; way++) {
        struct selection *selection = &watch->selections[way];
        if (selection->is_polled && (result->revents & ways[way].revents)) {
            question_tell("send", selection->delivery);
            selection_clear(selection);
        }
    }
}

static void *poller_run(void *unused) {
    struct pollfd *polled = NULL;
    char wakes[64];
    pthread_mutex_lock(&selects.lock);
    for (;;) {
        polled = nif_reallocate(polled, (HASH_COUNT(selects.watches) + 1) * sizeof *polled);
        polled[0] = (struct pollfd){.fd = selects.wake[0], .events = POLLIN};
        nfds_t count = 1 + watches_collect(polled + 1);
        pthread_mutex_unlock(&selects.lock);
        int ready = poll(polled, count, -1);
        if (ready < 0 && errno != EINTR && errno != EAGAIN)
            nif_fatal("cannot poll: %s", strerror(errno));
        if (ready > 0 && polled[0].revents)
            (void)!read(selects.wake[0], wakes, sizeof wakes);
        pthread_mutex_lock(&selects.lock);
        for (nfds_t i = 1; ready > 0 && i < count; i++)
            watch_notify(&polled[i]);
    }
    return unused;
}

static bool poller_start(void) {
    pthread_t thread;
    if (pipe(selects.wake) != 0)
        return false;
    for (int i = 0; i < 2; i++) {
        fcntl(selects.wake[i], F_SETFD, FD_CLOEXEC);
        fcntl(selects.wake[i], F_SETFL, O_NONBLOCK);
    }
    selects.has_thread = jobs_create_thread(&thread, 0, poller_run, NULL) == 0;
    for (int i = 0; i < 2 && !selects.has_thread; i++)
        close(selects.wake[i]);
    return selects.has_thread;
}

static void poller_wake(void) {
    if (selects.has_thread)
        (void)!write(selects.wake[1], "", 1);
}

static int watch_select(int fd, int mode, struct resource *resource, ERL_NIF_TERM receiver, ERL_NIF_TERM message) {
    if (fcntl(fd, F_GETFD) < 0 || (!selects.has_thread && !poller_start()))
        return INT_MIN | ERL_NIF_SELECT_FAILED;
    struct watch *watch = watch_find(fd);
    if (!watch) {
        watch = nif_allocate(sizeof *watch);
        *watch = (struct watch){.fd = fd};
        HASH_ADD_INT(selects.watches, fd, watch);
    }
    counted_hold(&resource->counted);
    if (watch->resource)
        counted_release(&watch->resource->counted);
    watch->resource = resource;
    for (int way = 0; way < WAYS; way++) {
        if (!(mode & ways[way].mode))
            continue;
        ErlNifEnv *env = &watch->selections[way].env;
        selection_clear(&watch->selections[way]);
        ERL_NIF_TERM copy = enif_make_copy(env, message);
        if (!(mode & ERL_NIF_SELECT_CUSTOM_MSG))
            copy = enif_make_tuple(env, 4, enif_make_atom(env, "select"), enif_make_resource(env, resource->object), copy, enif_make_atom(env, ways[way].atom));
        watch->selections[way].delivery = enif_make_tuple(env, 2, receiver, copy);
    }
    return 0;
}

/* Returns the result bits for the cancelled selections. */
static int watch_cancel(struct watch *watch, int mode) {
    int result = 0;
    for (int way = 0; watch && way < WAYS; way++)
        if ((mode & ways[way].mode) && selection_clear(&watch->selections[way]))
            result |= ways[way].cancelled;
    return result;
}

/* ---- for the library ---- */

static int select_stop(int fd, struct resource *resource) {
    pthread_mutex_lock(&selects.lock);
    struct watch *watch = watch_find(fd);
    int cancelled = watch_cancel(watch, ERL_NIF_SELECT_READ | ERL_NIF_SELECT_WRITE | ERL_NIF_SELECT_ERROR);
    if (watch)
        HASH_DELETE(hh, selects.watches, watch);
    poller_wake();
    pthread_mutex_unlock(&selects.lock);
    if (resource->type->callbacks.stop) {
        ErlNifEnv env = {0};
        resource->type->callbacks.stop(&env, resource->object, fd, 1);
        enif_clear_env(&env);
    }
    if (watch)
        counted_release(&watch->resource->counted);
    free(watch);
    return cancelled | ERL_NIF_SELECT_STOP_CALLED;
}

int enif_select_x(ErlNifEnv *caller, ErlNifEvent fd, enum ErlNifSelectFlags mode, void *object, const ErlNifPid *pid, ERL_NIF_TERM message,
                  ErlNifEnv *message_env) {
    if (fd < 0)
        return INT_MIN | ERL_NIF_SELECT_INVALID_EVENT;
    if (mode & ERL_NIF_SELECT_STOP)
        return select_stop(fd, resource_of(object));
    bool cancels = mode & ERL_NIF_SELECT_CANCEL;
    ERL_NIF_TERM receiver = pid ? pid->pid : caller ? caller->caller : TERM_NONE;
    if (!cancels && receiver == TERM_NONE)
        return INT_MIN | ERL_NIF_SELECT_FAILED;
    pthread_mutex_lock(&selects.lock);
    int result = cancels ? watch_cancel(watch_find(fd), (int)mode) : watch_select(fd, (int)mode, resource_of(object), receiver, message);
    poller_wake();
    pthread_mutex_unlock(&selects.lock);
    if (!cancels && result >= 0 && message_env && message_env->caller == TERM_NONE)
        enif_clear_env(message_env);
    return result;
}

int enif_select(ErlNifEnv *caller, ErlNifEvent fd, enum ErlNifSelectFlags mode, void *object, const ErlNifPid *pid, ERL_NIF_TERM reference) {
    return enif_select_x(caller, fd, mode, object, pid, reference, NULL);
}
