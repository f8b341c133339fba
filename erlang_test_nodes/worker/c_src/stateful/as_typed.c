/* stateful.h as typed functions. stateful_nif.erl describes them. */
#include <fcntl.h>
#include <hermod/native.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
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

#ifdef NEXT_BUILD
HM_DEF(void, set, (string, value)) { stateful_set(value[0]); }
#else
HM_DEF(void, set, (int, value)) { stateful_set(value); }

/* Removes an entry, and returns whether it was there. It waits like `wait` while it still is. */
HM_DEF(boolean, forget, (int, entry), (string, path)) {
    static bool is_gone[4];
    bool was_there = !is_gone[entry];
    if (was_there && *path)
        stateful_wait(path);
    is_gone[entry] = true;
    return was_there;
}

/* Fails without the file. */
HM_DEF_OK(void, watch, (pid, process), (string, path)) {
    (void)process;
    while (path[0] == '/' && path[1] == '/') /* a test makes large calls that way */
        path++;
    if (access(path, F_OK) != 0)
        hm_fail("no such process");
}
#endif

HM_DEF(atom, read_setting, (string, path), (atom, failure)) {
    if (stateful_read(path, failure))
        return "ok";
    if (strcmp(failure, "error") != 0)
        hm_fail_argument("no such file");
    return "error";
}

/* Sets the value, after it has locked the file if there is a path. */
HM_DEF(void, attach, (int, value), (string, path)) {
    if (*path && flock(open(path, O_CREAT | O_RDWR | O_CLOEXEC, 0600), LOCK_EX | LOCK_NB) != 0)
        hm_fail("locked");
    else
        stateful_set(value);
}

/* Returns the previous value. */
HM_DEF(boolean, swap, (boolean, is_on)) {
    static bool flag;
    bool was_on = flag;
    flag = is_on;
    return was_on;
}

HM_CALLBACK(action, void)
HM_DEF(void, call_back, (action, act)) { action_call(act); }

HM_DEF(void, until_cancelled) {
    while (hm_work_is_wanted())
        usleep(2000);
}

HM_STREAM(wait_in_stream, (string, path)) { stateful_wait(path); }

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

HM_DEF(boolean, try_setting, (string, path)) {
    if (access(path, X_OK) == 0)
        hm_fail("a directory");
    return stateful_read(path, "error");
}

HM_DEF(term, set_and_return, (int, value), (term, result)) {
    stateful_set(value);
    return result;
}

HM_DEF(void, set_later_if_alive, (int, value)) {
    if (hm_work_is_wanted())
        stateful_set(value);
}

/* State without a handle: how often each part of an application has started in this worker. */
static int starts[4];

HM_DEF(numbers, start_part, (int, part)) {
    starts[part]++;
    return (struct numbers){starts, sizeof starts / sizeof *starts};
}

HM_DEF(numbers, starts) { return (struct numbers){starts, sizeof starts / sizeof *starts}; }

static hm_pid subscribers[STATEFUL_MAX_STATE];
static size_t subscriber_count;
static hm_node *node;

HM_DEF(void, subscribe, (term, ignored)) {
    const struct hm_function_call *call = hm_current_call();
    (void)ignored;
    node = hm_node_of(call->self);
    subscribers[subscriber_count++] = call->caller;
    hm_sendf(call->self, hm_to_pid(call->caller), "confirmed");
}

HM_DEF(void, publish) {
    for (size_t i = 0; i < subscriber_count; i++)
        hm_sendf(hm_current_call()->self, hm_to_pid(subscribers[i]), "event");
}

/* Leaves a line in a file's buffer, and then sends to the receiver without end. */
HM_DEF(void, note_and_flood, (string, path), (pid, receiver)) {
    static const char zeros[65536];
    const struct hm_function_call *call = hm_current_call();
    FILE *file = fopen(path, "we");
    if (!file || fputs("noted", file) < 0)
        abort();
    for (;;)
        hm_sendf(call->self, hm_to_pid(receiver), "~b", zeros, sizeof zeros);
}

/* Sends its argument to each subscriber. */
static enum hm_outcome announce(struct hm_function_call *call) {
    hm_send_many(call->self, subscribers, subscriber_count, call->arguments[0]);
    return HM_VALUE;
}

/* Posts its argument to its caller. It needs an earlier call of subscribe. */
static enum hm_outcome post_back(struct hm_function_call *call) {
    hm_post(node, hm_to_pid(call->caller), call->arguments[0]);
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(announce, 1), HM_FUNCTION(post_back, 1, .on_pool = true))
