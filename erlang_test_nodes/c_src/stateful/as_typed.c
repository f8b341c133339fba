/* stateful.h as typed functions. src/stateful_nif.erl describes them. */
#include <hermod/native.h>
#include <stdlib.h>
#include <unistd.h>

#include "stateful.h"

static void document_free(struct document *document) {
    stateful_close(document);
    free(document);
}

HM_HANDLE(document, struct document, document_free)
HM_LIST(documents, document)
HM_LIST(numbers, int)
HM_OPTIONAL(optional_int, int)
HM_OPTIONAL(optional_document, document)
HM_TUPLE(finding, (optional_document, document), (int, megabytes))

HM_SETUP((optional_int, setting)) {
    if (setting.is_set)
        stateful_set(setting.value);
}

HM_DEF(void, set, (int, value)) { stateful_set(value); }
HM_DEF(void, wait, (string, path)) { stateful_wait(path); }
HM_DEF(void, leak, (int, megabytes)) { stateful_leak(megabytes); }
HM_DEF(void, journal, (string, path)) { stateful_journal(path); }
HM_DEF(void, quit, (int, status)) { _exit(status); }
HM_DEF(void, crash) { abort(); }
HM_DEF(atom, access, (string, path)) { return stateful_access(path); }
HM_DEF(void, touch, (document, document)) { (void)document; }

HM_DEF(void, leak_and_wait, (int, megabytes), (string, path)) {
    stateful_leak(megabytes);
    stateful_wait(path);
}

static struct document *document_open(void) {
    struct document *document = malloc(sizeof *document);
    if (!document)
        abort();
    stateful_open(document);
    return document;
}

HM_DEF(document, open) { return document_open(); }

/* Finds a document only at the cost of some memory. */
HM_DEF(finding, find, (int, megabytes)) {
    if (megabytes == 0) return (struct finding){0};
    stateful_leak(megabytes);
    return (struct finding){{true, document_open()}, megabytes};
}

HM_DEF(numbers, state, (documents, documents)) {
    static int state[STATEFUL_MAX_STATE];
    (void)documents;
    return (struct numbers){state, stateful_state(state)};
}
