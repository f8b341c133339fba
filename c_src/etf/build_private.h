/*
 * etf/build_private: shared only by the builder's files: build.c (terms) and lend.c (memory that is not copied).
 */
#ifndef HM_ETF_BUILD_PRIVATE_H
#define HM_ETF_BUILD_PRIVATE_H

#include <limits.h>

#include "base/parts.h"
#include "etf/build.h"

/* ei counts in int; a term of 2 GiB has other problems anyway. */
enum { BUILD_MAX = INT_MAX };

/* Binaries whose bytes the application owns. The output has an empty binary in place of each, so it is still a valid term. */
struct loans {
    struct lent *items; /* in order; `at` is just after the binary's header */
    size_t count, capacity;
    size_t bytes; /* their total size */
};

/*
 * `missing` counts the terms that the headers still expect, starting with the builder's own term. A list of unknown length adds its elements only
 * when it ends, so the count can be negative meanwhile. It must be 0 at the end: a header with a wrong count would make the BEAM drop the
 * connection.
 */
struct hm_build {
    struct writer out;
    int64_t missing;
    bool has_keys;  /* a map with several keys was built here, rather than copied */
    size_t checked; /* the size at which the keys were last found distinct */
    struct loans loans;
    const char *problem; /* why it failed with HM_EINVAL, where that is known */
};

/* Copies the lent bytes into the output. If allocation fails, returns false, and the builder stays failed. */
bool build_join(hm_build *build);
/* Releases the lent memory of binaries after this offset in the output. */
void loans_end(hm_build *build, size_t from);
/* Records that the output from this offset on has moved by this many bytes. */
void loans_move(hm_build *build, size_t from, ptrdiff_t by);
/* Whether a lent binary is a map key or part of one. Keys have to be compared by content. */
bool loans_are_in_keys(const hm_build *build);

#endif
