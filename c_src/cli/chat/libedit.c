#include "cli/chat/libedit.h"

#include <pthread.h>

static struct libedit library;
static bool loaded;

static struct lazy_error load_error;

static void load(void) {
    void *handle = lazy_open("edit", "2", &load_error);
    if (!handle) /* Debian has changed the upstream number */
        handle = lazy_open("edit", "0", &load_error);
    bool all = handle != NULL;
    LIBEDIT_FUNCTIONS(LAZY_LOOK_UP)
    loaded = lazy_finish(handle, all, &load_error);
}

const struct libedit *libedit_get(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return loaded ? &library : NULL;
}

void libedit_explain(char *why, size_t capacity) {
    lazy_explain(&load_error, "libedit", "libedit2", why, capacity);
}
