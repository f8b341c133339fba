/* http/troubles: the counters that mean that something went wrong, in the words of `hermod status` and the status page. */
#ifndef HM_HTTP_TROUBLES_H
#define HM_HTTP_TROUBLES_H

#include <stdbool.h>

struct trouble_kind {
    const char *metric;
    const char *label;           /* each of its values gets a line, and follows `says`. NULL: all samples are added up */
    const char *says;            /* follows the count */
    const char *const *harmless; /* values of the label, with NULL after the last; or NULL */
    bool is_routine;             /* a healthy node has some too, so the page's header ignores them */
};

/* The last has no metric. */
extern const struct trouble_kind TROUBLE_KINDS[];

#endif
