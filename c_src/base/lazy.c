#include "base/lazy.h"

#include <stdio.h>

#include "base/platform.h"

static void lazy_append_dlerror(struct lazy_error *error) {
    const char *reason = dlerror();
    size_t used = strlen(error->text);
    snprintf(error->text + used, sizeof error->text - used, "%s%s", used ? "; " : "", reason ? reason : "unknown error");
}

void *lazy_open(const char *name, const char *version, struct lazy_error *error) {
    void *handle = platform_library(name, version);
    if (handle)
        error->text[0] = '\0';
    else
        lazy_append_dlerror(error);
    return handle;
}

bool lazy_finish(const void *handle, bool all, struct lazy_error *error) {
    if (handle && !all)
        lazy_append_dlerror(error);
    return all;
}

void lazy_explain(const struct lazy_error *error, const char *library, const char *package, char *why, size_t capacity) {
    snprintf(why, capacity, "%s cannot be loaded (on Debian it is in the package %s): %s", library, package, error->text);
}
