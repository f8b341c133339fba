/*
 * services/scan: one slice of a walk over a large table, for the status page.
 *
 *     call {scan, Part, Place, Floor}     {[{Rank, Row}], Total, Found, Next, Nanoseconds}
 *
 * The caller keeps the state of the walk, and decides when the next slice runs. Place is 0 at first, and then the last reply's Next. Next is 0 at the end.
 * Found counts the slice's entries whose name contains Part, whatever the case of its ASCII letters. Those that rank above Floor become rows.
 * An entry ranks by its weight, and above all others if Part is its whole name. Total is the size of the table. Nanoseconds is the slice's CPU time.
 *
 * A slice ends after about SCAN_SLICE_NS, or SCAN_ROWS rows. It knows no table: the owner of one walks it, and asks scan_goes_on. One thread.
 */
#ifndef HM_SERVICES_SCAN_H
#define HM_SERVICES_SCAN_H

#include <hermod/term.h>

enum { SCAN_ROWS = 100, SCAN_SLICE_NS = 2 * 1000 * 1000, SCAN_WEIGHT_BITS = 62 };

enum scan_match { SCAN_NO, SCAN_PART, SCAN_WHOLE };

struct scan {
    uint64_t place;  /* where the slice begins */
    hm_build *build; /* the reply; NULL after a lack of memory */
    /* The rest is scan.c's. */
    struct hm_text part;
    bool has_syntax; /* the part has a quote or an escape, which only the printed form of a binary shows */
    uint64_t floor, found, work;
    uint32_t rows;
    size_t list;
    int64_t began_ns, ends_ns;
};

/* Borrows the request until scan_end, which must follow. Returns false for any other request. */
bool scan_begin(struct scan *scan, hm_term request);
/* Takes the scan. Returns the reply, which the caller frees, or NULL without memory. */
hm_build *scan_end(struct scan *scan, uint64_t total, uint64_t next);

bool scan_has_time(struct scan *scan); /* for scan_goes_on */
/* Ask it before each entry. `work` is what the last one has cost besides the functions here, in units of about one memory access. */
static inline bool scan_goes_on(struct scan *scan, uint64_t work) {
    enum { WORK_BETWEEN_LOOKS = 4096 };
    return scan->build && scan->rows < SCAN_ROWS && ((scan->work += work) < WORK_BETWEEN_LOOKS || scan_has_time(scan));
}

static inline bool scan_is_search(const struct scan *scan) {
    return scan->part.size != 0;
}

enum scan_match scan_match_text(struct scan *scan, struct hm_text name);
/* A binary matches by its bytes, and any other term as Elixir prints it. */
enum scan_match scan_match_term(struct scan *scan, hm_term name);

/* Counts an entry that matches. The weight is at least 1. If it returns true, the caller puts the row, one tuple, into scan->build. */
bool scan_add(struct scan *scan, enum scan_match match, uint64_t weight);

/* The CPU time of this thread. */
int64_t scan_cpu_ns(void);

#endif
