/* The library of worker_machines_SUITE. With NEXT_RELEASE, `version' has another signature. */
#include <fcntl.h>
#include <hermod/native.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { LARGE_BYTES = 8000000 };

static int objects, setting;

static void document_free(int *pages) {
    objects--;
    free(pages);
}

HM_HANDLE(document, int, document_free)
HM_CALLBACK(mapper, term, (term, value))
HM_CALLBACK(finder, document)
HM_SOURCE(numbers, int)

HM_DEF(atom, where) { return getenv("MACHINE"); }
HM_DEF(int, objects) { return objects; }
HM_DEF(term, echo, (term, value)) { return value; }
HM_DEF(void, crash) { abort(); }
HM_DEF(void, set, (int, value)) { setting = value; }
HM_DEF(int, get) { return setting; }

#ifdef NEXT_RELEASE
HM_DEF(string, version) { return "two"; }
#else
HM_DEF(int, version) { return 1; }
#endif

/* Appends a line to the journal, which shows where and how often a call has started. */
static void journal_append(int id) {
    const char *path = getenv("JOURNAL");
    int journal = path ? open(path, O_WRONLY | O_APPEND | O_CREAT, 0600) : -1;
    dprintf(journal, "{%d, '%s'}.\n", id, getenv("MACHINE"));
    close(journal);
}

HM_STREAM(work_in_stream, (int, id)) { journal_append(id); }

HM_DEF(atom, work, (int, id), (int, ms)) {
    journal_append(id);
    for (; ms > 0 && hm_work_is_wanted(); ms -= 10)
        usleep(10000);
    return getenv("MACHINE");
}

HM_DEF(document, load, (int, pages)) {
    int *made = malloc(sizeof *made);
    if (!made)
        abort();
    objects++;
    *made = pages;
    return made;
}

static int *picture_new(void) {
    int *made = malloc(LARGE_BYTES);
    if (!made)
        abort();
    objects++;
    return memset(made, 1, LARGE_BYTES);
}

HM_DEF(document, picture) { return picture_new(); }
HM_STREAM(pictures) { HM_YIELD(document, picture_new()); }

/* Freezes the reader's VM, so that the items fill the connection. */
HM_STREAM(large, (int, reader)) {
    char *item = memset(hm_scratch(2 * (size_t)LARGE_BYTES), 1, 2 * (size_t)LARGE_BYTES);
    kill(reader, SIGSTOP);
    for (int i = 0; i < 4 && hm_yield("~b", item, 2 * (size_t)LARGE_BYTES);)
        i++;
}

HM_DEF(int, count, (document, pages)) { return *pages; }
HM_DEF(atom, home, (document, pages)) { return *pages ? getenv("MACHINE") : "nowhere"; }
HM_DEF(int, both, (document, first), (document, second)) { return *first + *second; }

HM_DEF(int, count_found, (finder, find)) {
    int *pages;
    return finder_call(find, &pages) ? *pages : -1;
}

HM_DEF(term, apply, (mapper, map), (term, value)) {
    mapper_call(map, value, &value);
    return value;
}

HM_DEF(int, sum, (numbers, input)) {
    int sum = 0, number;
    while (numbers_next(input, &number))
        sum += number;
    return sum;
}

HM_DEF(void, report, (pid, to)) {
    hm_sendf(hm_current_call()->self, hm_to_pid(to), "progress");
    hm_sendf(hm_current_call()->self, hm_to_pid(hm_current_call()->caller), "done");
}

HM_STREAM(up_to, (int, last)) {
    for (int i = 1; i <= last && HM_YIELD(int, i);)
        i++;
}

HM_STREAM(pages, (document, pages)) {
    for (int i = 1; i <= *pages && HM_YIELD(int, i);)
        i++;
}
