#include "launch/privileged.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/platform.h"
#include "launch/options/table.h"

static bool privileged_add_if_set(const char *variable, char *line, size_t capacity) {
    size_t used = strlen(line);
    return getenv(variable) && snprintf(line + used, capacity - used, " $%s", variable) > 0;
}

/* The line has only our own names, because the invoker chooses the others, and all values. */
bool privileged_describe(bool starts_epmd, char *line, size_t capacity) {
    if (!platform_is_privileged())
        return false;
    snprintf(line, capacity, "this program is set-user-ID or set-group-ID, so it ignores");
    bool has_any = starts_epmd && privileged_add_if_set("PATH", line, capacity);
    has_any |= privileged_add_if_set("KUBERNETES_SERVICE_HOST", line, capacity);
    for (const struct option *option = option_table; option < option_table + option_count; option++) {
        char buffer[64];
        if (!option->here)
            has_any |= privileged_add_if_set(option_variable(option, buffer, sizeof buffer), line, capacity);
    }
    return has_any;
}
