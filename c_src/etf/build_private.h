/*
 * etf/build_private: what the files of a builder share, and nobody else: build.c (terms), lend.c (memory that is not copied).
 */
#ifndef HM_ETF_BUILD_PRIVATE_H
#define HM_ETF_BUILD_PRIVATE_H

#include <limits.h>

#include "base/parts.h"
#include "etf/build.h"

/* ei counts in int; a term of 2 GiB has other problems anyway. */
enum { BUILD_MAX = INT_MAX };

/* Binaries whose bytes are a program's own. What was written has an empty binary in the place of each, so that it is a term, too. */
struct loans {
    struct lent *items; /* in their order; at: behind the head of the binary */
    size_t count, capacity;
    size_t bytes; /* of all */
};

/*
 * missing: how many terms the headers still ask for, beginning with the one that the builder is for. A list
 * of unknown length asks for its elements when it ends, so the number may be below 0 between. At the end it
 * must be 0: a header that claims too much or too little would make the BEAM drop the connection, so it is
 * found here.
 */
struct hm_build {
    struct writer out;
    int64_t missing;
    bool has_keys;  /* of a map that was written here, and not copied */
    size_t checked; /* at this size they were different */
    struct loans loans;
    const char *problem; /* why it failed with HM_EINVAL, where that is known */
};

/* What was written as an own copy of all, also of what was lent. false: no memory, which sticks. */
bool build_join(hm_build *build);
/* Releases what was lent for binaries behind so many bytes of what was written. */
void loans_end(hm_build *build, size_t from);
/* What was written from there on lies so many bytes further on. */
void loans_move(hm_build *build, size_t from, ptrdiff_t by);
/* Is one of them, or part of one, a key? What keys hold is compared. */
bool loans_are_in_keys(const hm_build *build);

#endif
