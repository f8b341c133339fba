/*
 * http/listing: the best rows of one table, collected from the slices of a walk (services/scan.h).
 *
 * Owns the rows, as JSON. It shows the last complete walk while the next one runs. It asks nobody and has no clock. One thread.
 */
#ifndef HM_HTTP_LISTING_H
#define HM_HTTP_LISTING_H

#include "http/json.h"
#include "services/scan.h"

enum { LISTING_TEXT_BYTES = 200 }; /* of a term in a row */

struct listing_rows {
    struct listing_row {
        uint64_t rank;
        struct block *json;
    } at[SCAN_ROWS]; /* the highest rank first; of equal ones, the earlier */
    size_t count;
    uint64_t total, found;
};

/* Zeroed: empty, and at the start of a walk. */
struct listing {
    struct listing_rows walked, complete;
    bool has_complete;
    uint64_t place; /* of the next slice; 0 between two walks */
};

/* How a table's rows become JSON arrays. */
struct listing_format {
    const char *columns; /* a letter for each element of the tuple: t a term, n a name (an atom or a binary), u an integer, r a float or nil */
    const char *prefix;  /* NULL, or a text in front of these */
    bool is_bare;        /* the only element stands without an array */
};

void listing_clear(struct listing *listing);
/* Puts the request for the next slice. */
void listing_put_request(const struct listing *listing, const char *search, hm_build *request);
/* Adds a slice's reply, and stores its cost. HM_EBADTERM, HM_ENOMEM: clear the listing then. */
int listing_take(struct listing *listing, const struct listing_format *format, hm_term reply, uint64_t *cost_ns);
/* The last complete walk, or what the first one has found so far. */
const struct listing_rows *listing_shown(const struct listing *listing);

#endif
