/* Streams for worker_typed_SUITE. */
#include <math.h>
#include <unistd.h>

#include "box.h"

static uint64_t yielded;

HM_DEF(uint64, yielded) { return yielded; }

HM_STREAM(count, (uint64, last)) {
    for (yielded = 0; yielded < last && hm_yield("~u", yielded + 1);)
        yielded++;
}

HM_STREAM(chunks, (size, count), (size, size)) {
    char *chunk = hm_scratch(size);
    for (size_t i = 0; chunk && i < count; i++)
        if (!hm_yield("~b", memset(chunk, (int)i, size), size))
            break;
}

HM_STREAM(boxes) {
    for (int i = 0; HM_YIELD(box, box_new(i, NULL)); i++)
        continue;
}

/* Emits one item, and then fails in the given way. */
HM_STREAM(trouble, (atom, kind)) {
    hm_yield("first");
    if (strcmp(kind, "fail") == 0)
        hm_fail("it has failed");
    if (strcmp(kind, "nan") == 0)
        hm_yield("~f", NAN);
    if (strcmp(kind, "exit") == 0)
        _exit(3);
    while (strcmp(kind, "stall") == 0 && hm_work_is_wanted())
        usleep(1000);
}

HM_DEF(boolean, yield_in_function) { return hm_yield("item"); }

/* Yields the numbers up to `last`, and then ends in the given way. */
HM_STREAM_OK(results, (int, last), (atom, ending)) {
    for (int i = 1; i <= last; i++)
        if (!(i % 2 ? HM_YIELD(int, i) : hm_yield("~i", i)))
            break;
    if (strcmp(ending, "done") == 0)
        return;
    if (strcmp(ending, "atom") == 0)
        HM_FAIL(sheet_is_encrypted);
    if (strcmp(ending, "text") == 0)
        hm_fail("it has failed");
    hm_fail_argument("unknown ending");
    hm_yield("too_late");
}

HM_DEF(void, quit_with, (term, argument)) {
    (void)argument;
    _exit(7);
}
