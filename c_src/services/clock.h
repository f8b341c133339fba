/* services/clock: monotonic time for the services, which may not use base/clock.h. */
#ifndef HM_SERVICES_CLOCK_H
#define HM_SERVICES_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline int64_t services_now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

#endif
