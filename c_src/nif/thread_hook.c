/*
 * nif/thread_hook: gives each thread of a library a stack for the crash handler, so that a stack overflow has a backtrace.
 *
 * Rust and C++ start their threads with pthread_create, not with enif_thread_create. The dynamic linker prefers this program's definition to the
 * C library's. A sanitizer has its own definition, and reports the overflow itself.
 */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "worker/child_crash.h"

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define HAS_SANITIZER
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define HAS_SANITIZER
#endif
#endif

#ifndef HAS_SANITIZER

struct thread_start {
    void *(*run)(void *);
    void *argument;
};

static int (*next_create)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);

static void thread_hook_find_next(void) {
    void *symbol = dlsym(RTLD_NEXT, "pthread_create");
    memcpy(&next_create, &symbol, sizeof symbol);
}

static void *thread_hook_run(void *memory) {
    struct thread_start start = *(struct thread_start *)memory;
    free(memory);
    child_crash_watch_thread();
    return start.run(start.argument);
}

__attribute__((visibility("default"))) int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*routine)(void *), void *arg) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, thread_hook_find_next);
    struct thread_start *start = next_create ? malloc(sizeof *start) : NULL;
    if (!start)
        return EAGAIN;
    *start = (struct thread_start){routine, arg};
    int error = next_create(thread, attr, thread_hook_run, start);
    if (error)
        free(start);
    return error;
}

#endif
