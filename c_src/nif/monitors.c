#include "nif/monitors.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "nif/cleanup.h"
#include "nif/questions.h"

struct monitor {
    struct table_entry entry; /* the key is the id */
    struct resource *resource;
    ErlNifPid pid;
    struct monitor *next, **link; /* the next one of the same resource, and the pointer to this one */
};

static struct {
    pthread_mutex_t lock;
    struct table by_id;
    uint64_t last_id;
} monitors = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Big-endian, so that memcmp orders monitors by age. */
static ErlNifMonitor monitor_value(uint64_t id) {
    ErlNifMonitor value = {{0}};
    set_be64(value.data, id);
    return value;
}

/* The caller holds the lock. Frees the monitor. */
static void monitor_remove(struct monitor *monitor) {
    table_remove(&monitors.by_id, monitor->entry.key);
    *monitor->link = monitor->next;
    if (monitor->next)
        monitor->next->link = monitor->link;
    free(monitor);
}

/* Returns false if the resource has no such monitor. */
static bool monitor_cancel(const struct resource *resource, uint64_t id) {
    pthread_mutex_lock(&monitors.lock);
    struct monitor *monitor = table_find(&monitors.by_id, id);
    bool is_active = monitor && monitor->resource == resource;
    if (is_active)
        monitor_remove(monitor);
    pthread_mutex_unlock(&monitors.lock);
    return is_active;
}

static void monitor_cancel_in_vm(uint64_t id) {
    ErlNifEnv env = {0};
    question_tell("demonitor", enif_make_uint64(&env, id));
    enif_clear_env(&env);
}

/* Returns the id, or 0 for a resource that is being destroyed. */
static uint64_t monitor_add(struct resource *resource, ErlNifPid pid) {
    uint64_t id = 0;
    pthread_mutex_lock(&monitors.lock);
    if (!resource->refuses_monitors) {
        struct monitor *monitor = nif_allocate(sizeof *monitor);
        id = ++monitors.last_id;
        *monitor = (struct monitor){{.key = id}, resource, pid, resource->monitors, &resource->monitors};
        if (monitor->next)
            monitor->next->link = &monitor->next;
        resource->monitors = monitor;
        table_add(&monitors.by_id, &monitor->entry);
    }
    pthread_mutex_unlock(&monitors.lock);
    return id;
}

int enif_monitor_process(ErlNifEnv *caller, void *object, const ErlNifPid *pid, ErlNifMonitor *value) {
    struct resource *resource = resource_of(object);
    (void)caller;
    if (!resource->type->callbacks.down)
        return -1;
    uint64_t id = enif_is_pid_undefined(pid) ? 0 : monitor_add(resource, *pid);
    if (!id)
        return 1;
    if (value) /* set first, because `down` may run before the answer arrives */
        *value = monitor_value(id);
    ErlNifEnv env = {0};
    bool is_alive = question_confirm_pair("monitor", pid->pid, enif_make_uint64(&env, id));
    enif_clear_env(&env);
    if (!is_alive)
        monitor_cancel(resource, id);
    return !is_alive;
}

int enif_demonitor_process(ErlNifEnv *caller, void *object, const ErlNifMonitor *value) {
    uint64_t id = get_be64(value->data);
    (void)caller;
    if (!monitor_cancel(resource_of(object), id))
        return 1;
    monitor_cancel_in_vm(id);
    return 0;
}

int enif_compare_monitors(const ErlNifMonitor *a, const ErlNifMonitor *b) {
    return memcmp(a->data, b->data, sizeof a->data);
}

/* The term is a reference of the node monitor@hermod, whose creation is the worker's pid. It stays the same after the monitor has ended, for example in
 * `down`. */
ERL_NIF_TERM enif_make_monitor_term(ErlNifEnv *env, const ErlNifMonitor *value) {
    static const char head[] = "\x83\x5a\x00\x03\x77\x0emonitor@hermod"; /* NEWER_REFERENCE_EXT with 3 words */
    enum { CREATION_AT = sizeof head - 1, ID_AT = CREATION_AT + 2 * sizeof(uint32_t) };
    uint8_t bytes[ID_AT + sizeof(uint64_t)] = {0};
    memcpy(bytes, head, CREATION_AT);
    set_be32(bytes + CREATION_AT, (uint32_t)getpid());
    memcpy(bytes + ID_AT, value->data, sizeof(uint64_t));
    return term_decode(env, bytes, sizeof bytes, &(struct term_decoder){0});
}

void monitors_remove_all(struct resource *resource) {
    for (;;) {
        pthread_mutex_lock(&monitors.lock);
        resource->refuses_monitors = true;
        uint64_t id = resource->monitors ? resource->monitors->entry.key : 0;
        pthread_mutex_unlock(&monitors.lock);
        if (!id)
            return;
        if (monitor_cancel(resource, id))
            monitor_cancel_in_vm(id);
    }
}

bool monitors_exist(void) {
    pthread_mutex_lock(&monitors.lock);
    size_t count = monitors.by_id.count;
    pthread_mutex_unlock(&monitors.lock);
    return count > 0;
}

/* ---- down ---- */

struct down_job {
    struct job job;
    uint64_t id, cleanup_round;
};

/* Returns false if the resource's last reference is gone and its destructor is about to run. */
static bool hold_if_used(struct resource *resource) {
    size_t count = resource->counted.count;
    while (count && !atomic_compare_exchange_weak(&resource->counted.count, &count, count + 1))
        continue;
    return count != 0;
}

static void down_run(struct job *job) {
    struct down_job *down = (struct down_job *)job;
    uint64_t id = down->id;
    struct resource *resource = NULL;
    ErlNifPid pid;
    pthread_mutex_lock(&monitors.lock);
    struct monitor *monitor = table_find(&monitors.by_id, id);
    if (monitor) {
        resource = hold_if_used(monitor->resource) ? monitor->resource : NULL;
        pid = monitor->pid;
        monitor_remove(monitor);
    }
    pthread_mutex_unlock(&monitors.lock);
    if (resource) {
        ErlNifEnv env = {0};
        ErlNifMonitor value = monitor_value(id);
        resource->type->callbacks.down(&env, resource->object, &pid, &value);
        enif_clear_env(&env);
        counted_release(&resource->counted);
    }
    cleanup_end(down->cleanup_round);
    free(down);
}

struct job *monitors_new_down_job(uint64_t id) {
    struct down_job *down = nif_allocate(sizeof *down);
    *down = (struct down_job){{.run = down_run, .kind = JOB_CALLBACK}, id, cleanup_begin()};
    return &down->job;
}
