#include "dist/lookup/recent.h"

#include <stdlib.h>
#include <string.h>

#include "dist/lookup/resolve.h"

struct recent_answer {
    struct recent_answer *older;
    struct mono expiry;
    struct addresses addresses;
    char host[];
};

static void recent_truncate(struct recent_answer **link) {
    while (*link) {
        struct recent_answer *answer = *link;
        *link = answer->older;
        free(answer);
    }
}

void recent_add(struct recent *recent, const char *host, const struct addresses *addresses, struct mono now) {
    struct recent_answer **expired = &recent->newest;
    while (*expired && now.ns < (*expired)->expiry.ns)
        expired = &(*expired)->older;
    recent_truncate(expired);

    size_t host_bytes = strlen(host) + 1;
    struct recent_answer *answer = malloc(sizeof *answer + host_bytes);
    if (!answer)
        return;
    *answer = (struct recent_answer){.older = recent->newest, .expiry = mono_after_ms(now, RECENT_MS), .addresses = *addresses};
    memcpy(answer->host, host, host_bytes);
    recent->newest = answer;
}

void recent_allow_reuse(struct recent *recent, struct mono now) {
    recent->reuse_end = mono_after_ms(now, RECENT_MS);
}

bool recent_find(const struct recent *recent, const char *host, struct addresses *addresses, struct mono now) {
    if (now.ns >= recent->reuse_end.ns)
        return false;
    for (const struct recent_answer *answer = recent->newest; answer && now.ns < answer->expiry.ns; answer = answer->older) {
        if (strcmp(answer->host, host) == 0) {
            *addresses = answer->addresses;
            return true;
        }
    }
    return false;
}

void recent_fini(struct recent *recent) {
    recent_truncate(&recent->newest);
}
