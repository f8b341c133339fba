/* dist/lookup/recent: the name server's answers of the last RECENT_MS, including empty ones. A zeroed struct is valid. One thread. */
#ifndef HM_DIST_RECENT_H
#define HM_DIST_RECENT_H

#include <stdbool.h>

#include "base/clock.h"

enum { RECENT_MS = 100 };

struct addresses;

struct recent {
    struct recent_answer *newest;
    struct mono reuse_end;
};

/* Keeps a copy, unless memory runs out. */
void recent_add(struct recent *recent, const char *host, const struct addresses *addresses, struct mono now);
/* recent_find finds answers only for RECENT_MS after this call. */
void recent_allow_reuse(struct recent *recent, struct mono now);
bool recent_find(const struct recent *recent, const char *host, struct addresses *addresses, struct mono now);
void recent_fini(struct recent *recent);

#endif
