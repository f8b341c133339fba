#include "services/scan.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { PRINTED_BYTES = 64 * 1024, PRINT_WORK = 16 };

int64_t scan_cpu_ns(void) {
    struct timespec now = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

bool scan_begin(struct scan *scan, hm_term request) {
    *scan = (struct scan){0};
    if (!hm_match(request, "{scan, ~b, ~u, ~u}", &scan->part, &scan->place, &scan->floor))
        return false;
    scan->began_ns = scan_cpu_ns();
    scan->has_syntax = memchr(scan->part.at, '"', scan->part.size) || memchr(scan->part.at, '\\', scan->part.size);
    scan->build = hm_build_new();
    if (scan->build) {
        hm_put_tuple(scan->build, 5);
        scan->list = hm_put_list_begin(scan->build);
    }
    return true;
}

hm_build *scan_end(struct scan *scan, uint64_t total, uint64_t next) {
    if (!scan->build)
        return NULL;
    hm_put_list_end(scan->build, scan->list, scan->rows);
    hm_put_uint64(scan->build, total);
    hm_put_uint64(scan->build, scan->found);
    hm_put_uint64(scan->build, next);
    hm_put_uint64(scan->build, (uint64_t)(scan_cpu_ns() - scan->began_ns));
    return scan->build;
}

bool scan_has_time(struct scan *scan) {
    int64_t now_ns = scan_cpu_ns();
    if (!scan->ends_ns) /* what the owner has prepared does not shorten the slice */
        scan->ends_ns = now_ns + SCAN_SLICE_NS;
    if (now_ns >= scan->ends_ns)
        return false;
    scan->work = 0;
    return true;
}

static int ascii_lower(char letter) {
    return letter >= 'A' && letter <= 'Z' ? letter - 'A' + 'a' : letter;
}

enum scan_match scan_match_text(struct scan *scan, struct hm_text name) {
    const struct hm_text part = scan->part;
    if (!part.size)
        return SCAN_PART;
    int first = ascii_lower(part.at[0]);
    scan->work += name.size / 8;
    for (size_t at = 0; at + part.size <= name.size; at++) {
        if (ascii_lower(name.at[at]) != first)
            continue;
        size_t same = 1;
        while (same < part.size && ascii_lower(name.at[at + same]) == ascii_lower(part.at[same]))
            same++;
        if (same == part.size)
            return name.size == part.size ? SCAN_WHOLE : SCAN_PART;
        scan->work += same / 8;
    }
    return SCAN_NO;
}

enum scan_match scan_match_term(struct scan *scan, hm_term name) {
    const void *bytes;
    size_t size;
    char *printed;
    if (!scan_is_search(scan))
        return SCAN_PART;
    if (hm_get_binary(name, &bytes, &size)) {
        enum scan_match match = scan_match_text(scan, (struct hm_text){bytes, size});
        if (match != SCAN_NO || !scan->has_syntax)
            return match;
    }
    scan->work += PRINT_WORK + name.size;
    if (hm_term_print(name, HM_SYNTAX_ELIXIR, PRINTED_BYTES, &printed) != HM_OK) {
        hm_build_free(scan->build);
        scan->build = NULL;
        return SCAN_NO;
    }
    enum scan_match match = scan_match_text(scan, (struct hm_text){printed, strlen(printed)});
    if (match == SCAN_PART && printed[0] == ':') /* `worker` is the whole name of :worker */
        match = scan_match_text(scan, (struct hm_text){printed + 1, strlen(printed + 1)}) == SCAN_WHOLE ? SCAN_WHOLE : SCAN_PART;
    free(printed);
    return match;
}

bool scan_add(struct scan *scan, enum scan_match match, uint64_t weight) {
    if (match == SCAN_NO || !scan->build)
        return false;
    uint64_t rank = weight | (uint64_t)(match == SCAN_WHOLE) << SCAN_WEIGHT_BITS;
    scan->found++;
    if (rank <= scan->floor)
        return false;
    scan->rows++;
    hm_put_tuple(scan->build, 2);
    hm_put_uint64(scan->build, rank);
    return true;
}
