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
#include <stdlib.h>
#include <string.h>

#include "base/platform_poller.h"
#include "nif/fatal.h"
#include "nif/messages.h"
#include "nif/resources.h"
#include "nif/schedulers.h"
#include "nif/select.h"

enum { WAYS = 3 };

static const struct {
    int mode, cancelled;
    short events, revents;
    const char *atom;
} ways[WAYS] = {
    {ERL_NIF_SELECT_READ, ERL_NIF_SELECT_READ_CANCELLED, POLLIN, POLLIN | POLLHUP | POLLERR | POLLNVAL, "ready_input"},
    {ERL_NIF_SELECT_WRITE, ERL_NIF_SELECT_WRITE_CANCELLED, POLLOUT, POLLOUT | POLLHUP | POLLERR | POLLNVAL, "ready_output"},
    {ERL_NIF_SELECT_ERROR, ERL_NIF_SELECT_ERROR_CANCELLED, POLLERR, POLLHUP | POLLERR | POLLNVAL, "ready_error"},
};

struct selection {
    ErlNifEnv env;
    ERL_NIF_TERM delivery; /* {Pid, Message}, or TERM_NONE */
};

/* Exists from the first selection of a descriptor until ERL_NIF_SELECT_STOP. */
struct watch {
    struct table_entry entry;  /* the key is the descriptor */
    uint32_t tag;              /* of the latest request to the poller */
    struct resource *resource; /* the watch holds a reference */
    struct selection selections[WAYS];
};

static struct {
    pthread_mutex_t lock;
    struct table watches;
    struct platform_poller *poller;
    bool has_thread;
    uint32_t last_tag;
} selects = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- the caller holds the lock ---- */

static struct watch *watch_find(int fd) {
    return table_find(&selects.watches, (uint64_t)fd);
}

/* Returns whether the selection was active. */
static bool selection_clear(struct selection *selection) {
    bool was_active = selection->delivery != TERM_NONE;
    enif_clear_env(&selection->env);
    selection->delivery = TERM_NONE;
    return was_active;
}

/* Returns the result bits for the cancelled selections. The poller may still report one event for them. */
static int watch_cancel(struct watch *watch, int mode) {
    int result = 0;
    for (int way = 0; watch && way < WAYS; way++)
        if ((mode & ways[way].mode) && selection_clear(&watch->selections[way]))
            result |= ways[way].cancelled;
    return result;
}

static void watch_notify(struct watch *watch, int events) {
    for (int way = 0; way < WAYS; way++) {
        struct selection *selection = &watch->selections[way];
        if (selection->delivery != TERM_NONE && (events & ways[way].revents)) {
            message_post(selection->delivery);
            selection_clear(selection);
        }
    }
}

/* Requests one event for the active selections. Returns false if the poller refuses. */
static bool watch_arm(struct watch *watch) {
    struct platform_event request = {.fd = (int)watch->entry.key, .tag = ++selects.last_tag};
    for (int way = 0; way < WAYS; way++)
        if (watch->selections[way].delivery != TERM_NONE)
            request.events |= ways[way].events;
    int error = request.events ? platform_poller_arm(selects.poller, request) : 0;
    if (!error)
        watch->tag = request.tag;
    if (error == EPERM)
        watch_notify(watch, POLLIN | POLLOUT);
    return !error || error == EPERM;
}

static void watch_on_event(struct platform_event event) {
    struct watch *watch = watch_find(event.fd);
    if (!watch || watch->tag != event.tag)
        return;
    watch_notify(watch, event.events);
    if (!watch_arm(watch))
        watch_notify(watch, POLLERR);
}

static void *poller_run(void *unused) {
    for (;;) {
        struct platform_event events[PLATFORM_POLLER_EVENTS];
        int count = platform_poller_wait(selects.poller, events);
        if (count < 0 && errno != EINTR && errno != EAGAIN)
            nif_fatal("cannot poll: %s", strerror(errno));
        pthread_mutex_lock(&selects.lock);
        for (int i = 0; i < count; i++)
            watch_on_event(events[i]);
        pthread_mutex_unlock(&selects.lock);
    }
    return unused;
}

static bool poller_start(void) {
    if (!selects.poller)
        selects.poller = platform_poller_new();
    selects.has_thread = selects.poller && scheduler_start(poller_run, NULL) == 0;
    return selects.has_thread;
}

bool select_has_thread(void) {
    pthread_mutex_lock(&selects.lock);
    bool has_thread = selects.has_thread;
    pthread_mutex_unlock(&selects.lock);
    return has_thread;
}

static int watch_select(int fd, int mode, struct resource *resource, ERL_NIF_TERM receiver, ERL_NIF_TERM message) {
    if (fcntl(fd, F_GETFD) < 0 || (!selects.has_thread && !poller_start()))
        return INT_MIN | ERL_NIF_SELECT_FAILED;
    struct watch *watch = watch_find(fd);
    if (!watch) {
        watch = nif_allocate(sizeof *watch);
        *watch = (struct watch){.entry.key = (uint64_t)fd};
        table_add(&selects.watches, &watch->entry);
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
    if (watch_arm(watch))
        return 0;
    watch_cancel(watch, mode);
    return INT_MIN | ERL_NIF_SELECT_FAILED;
}

/* ---- for the library ---- */

static int select_stop(int fd, struct resource *resource) {
    pthread_mutex_lock(&selects.lock);
    struct watch *watch = table_remove(&selects.watches, (uint64_t)fd);
    int cancelled = watch_cancel(watch, ERL_NIF_SELECT_READ | ERL_NIF_SELECT_WRITE | ERL_NIF_SELECT_ERROR);
    if (watch)
        platform_poller_remove(selects.poller, fd);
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
    pthread_mutex_unlock(&selects.lock);
    if (!cancels && result >= 0 && message_env && message_env->caller == TERM_NONE)
        enif_clear_env(message_env);
    return result;
}

int enif_select(ErlNifEnv *caller, ErlNifEvent fd, enum ErlNifSelectFlags mode, void *object, const ErlNifPid *pid, ERL_NIF_TERM reference) {
    return enif_select_x(caller, fd, mode, object, pid, reference, NULL);
}
