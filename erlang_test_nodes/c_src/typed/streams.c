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
