#include "nif/resources.h"

#include <pthread.h>
#include <stdlib.h>

#include "nif/cleanup.h"
#include "nif/fatal.h"
#include "nif/library.h"
#include "nif/monitors.h"

static struct {
    pthread_mutex_t lock;
    ErlNifResourceType *types;
    _Atomic uint64_t last_number;
    _Atomic uint64_t first_after_halt; /* 0 while the worker runs */
} resources = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- types ---- */

static ErlNifResourceType *type_open(ErlNifEnv *env, const char *name, ErlNifResourceTypeInit callbacks, ErlNifResourceFlags flags,
                                     ErlNifResourceFlags *tried) {
    ERL_NIF_TERM atom = enif_make_atom(env, name);
    pthread_mutex_lock(&resources.lock);
    ErlNifResourceType *type = resources.types;
    while (type && type->name != atom)
        type = type->next;
    ErlNifResourceFlags operation = flags & (type ? ERL_NIF_RT_TAKEOVER : ERL_NIF_RT_CREATE);
    if (operation == ERL_NIF_RT_CREATE) {
        type = nif_allocate(sizeof *type);
        *type = (ErlNifResourceType){.name = atom, .next = resources.types};
        resources.types = type;
    }
    if (operation && type)
        type->callbacks = callbacks;
    pthread_mutex_unlock(&resources.lock);
    if (tried)
        *tried = operation ? operation : flags;
    return operation ? type : NULL;
}

ErlNifResourceType *enif_open_resource_type(ErlNifEnv *env, const char *module, const char *name, ErlNifResourceDtor *dtor, ErlNifResourceFlags flags,
                                            ErlNifResourceFlags *tried) {
    (void)module;
    return type_open(env, name, (ErlNifResourceTypeInit){.dtor = dtor}, flags, tried);
}

/* The struct of an older library ends after `down`. */
ErlNifResourceType *enif_open_resource_type_x(ErlNifEnv *env, const char *name, const ErlNifResourceTypeInit *init, ErlNifResourceFlags flags,
                                              ErlNifResourceFlags *tried) {
    return type_open(env, name, (ErlNifResourceTypeInit){.dtor = init->dtor, .stop = init->stop, .down = init->down}, flags, tried);
}

ErlNifResourceType *enif_init_resource_type(ErlNifEnv *env, const char *name, const ErlNifResourceTypeInit *init, ErlNifResourceFlags flags,
                                            ErlNifResourceFlags *tried) {
    ErlNifResourceTypeInit callbacks = {
        .dtor = init->members >= 1 ? init->dtor : NULL,
        .stop = init->members >= 2 ? init->stop : NULL,
        .down = init->members >= 3 ? init->down : NULL,
        .dyncall = init->members >= 4 ? init->dyncall : NULL,
    };
    return type_open(env, name, callbacks, flags, tried);
}

/* ---- destroying a resource ---- */

static void resource_free(struct counted *counted) {
    free(counted);
}

static void resource_destruct(struct job *job) {
    struct resource *resource = (struct resource *)((char *)job - offsetof(struct resource, destruction));
    ErlNifEnv env = {0};
    monitors_remove_all(resource);
    counted_init(&resource->counted, resource_free); /* a destructor may make a term of its resource */
    if (resource->type->callbacks.dtor) {
        uint64_t turn = destructor_turn_begin(resource->turn_deadline);
        resource->type->callbacks.dtor(&env, resource->object);
        destructor_turn_end(turn);
    }
    enif_clear_env(&env);
    cleanup_end(resource->cleanup_round);
    counted_release(&resource->counted);
}

static void resource_on_unused(struct counted *counted) {
    struct resource *resource = (struct resource *)counted;
    if (!resource->type->callbacks.dtor && !resource->type->callbacks.down) {
        free(resource);
        return;
    }
    if (resources.first_after_halt && resource->entry.key >= resources.first_after_halt)
        return;
    resource->destruction = (struct job){.run = resource_destruct, .kind = JOB_DESTRUCTOR};
    resource->cleanup_round = cleanup_begin();
    resource->turn_deadline = destructor_turn_deadline();
    jobs_add(&resource->destruction);
}

void resources_halt(void) {
    resources.first_after_halt = resources.last_number + 1;
}

/* ---- for the library ---- */

void *enif_alloc_resource(ErlNifResourceType *type, size_t size) {
    if (size > SIZE_MAX - sizeof(struct resource))
        nif_fatal("out of memory for a resource of %zu bytes", size);
    struct resource *resource = nif_allocate(sizeof *resource + size);
    *resource = (struct resource){.type = type, .size = size, .entry.key = ++resources.last_number};
    counted_init(&resource->counted, resource_on_unused);
    return resource->object;
}

void enif_keep_resource(void *object) {
    counted_hold(&resource_of(object)->counted);
}

void enif_release_resource(void *object) {
    counted_release(&resource_of(object)->counted);
}

size_t enif_sizeof_resource(void *object) {
    return resource_of(object)->size;
}

ERL_NIF_TERM enif_make_resource(ErlNifEnv *env, void *object) {
    struct resource *resource = resource_of(object);
    return term_make_resource(env, &resource->counted, resource->entry.key);
}

ERL_NIF_TERM enif_make_resource_binary(ErlNifEnv *env, void *object, const void *data, size_t size) {
    return term_make_resource_binary(env, &resource_of(object)->counted, data, size);
}

int enif_get_resource(ErlNifEnv *env, ERL_NIF_TERM term, ErlNifResourceType *type, void **object) {
    struct resource *resource = (struct resource *)term_resource(term);
    (void)env;
    if (!resource || resource->type != type)
        return 0;
    *object = resource->object;
    return 1;
}

int enif_dynamic_resource_call(ErlNifEnv *env, ERL_NIF_TERM module, ERL_NIF_TERM name, ERL_NIF_TERM term, void *call_data) {
    struct resource *resource = (struct resource *)term_resource(term);
    if (!resource || module != library_module() || name != resource->type->name || !resource->type->callbacks.dyncall)
        return 1;
    resource->type->callbacks.dyncall(env, resource->object, call_data);
    return 0;
}
