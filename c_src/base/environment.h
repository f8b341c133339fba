/* base/environment: the library's only way to read a variable. A privileged program sees none, because its invoker sets them. Any thread. */
#ifndef HM_BASE_ENVIRONMENT_H
#define HM_BASE_ENVIRONMENT_H

#include <stdlib.h>

#include "base/platform.h"

/* Like getenv. */
static inline char *environment_get(const char *name) {
    return platform_is_privileged() ? NULL : getenv(name);
}

#endif
