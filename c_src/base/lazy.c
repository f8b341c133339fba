#include "base/lazy.h"

#include <stdio.h>

#include "base/platform.h"

static void lazy_append_dlerror(struct lazy_library *library) {
    const char *reason = dlerror();
    size_t used = strlen(library->error);
    snprintf(library->error + used, sizeof library->error - used, "%s%s", used ? "; " : "", reason ? reason : "unknown error");
}

void lazy_open(struct lazy_library *library, bool (*fill)(void *handle)) {
    void *handle = platform_library(library->name, library->version);
    if (!handle && library->other_version) {
        lazy_append_dlerror(library);
        handle = platform_library(library->name, library->other_version);
    }
    if (handle)
        library->error[0] = '\0';
    library->is_loaded = handle && fill(handle);
    if (!library->is_loaded)
        lazy_append_dlerror(library);
}

bool lazy_load(struct lazy_library *library, char *why, size_t capacity) {
    pthread_once(&library->once, library->open);
    if (!library->is_loaded)
        snprintf(why, capacity, "lib%s cannot be loaded (on Debian it is in the package %s): %s", library->name, library->package, library->error);
    return library->is_loaded;
}
