/*
 * A library with objects, for the suites of a child with nodes. It also runs in a worker.
 *
 * A `statement` belongs to a `db`, and `rules` are shared. The library aborts if Hermod breaks a rule for handles: if an object is used after its
 * destructor or destroyed twice, if a destructor runs beside a call of its object, or if two calls use one db. Each function with an `id` appends it to
 * $SERVICE_JOURNAL. A function with a `gate` creates that file, and waits until the test has deleted it.
 */
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <hermod/native.h>

enum { ALIVE = 0x600d };

struct object {
    atomic_int mark, users, children;
    struct object *parent;
};

static atomic_int objects, loads, cancels;
static struct object *_Atomic only;

static void service_check(bool holds, const char *rule) {
    if (holds)
        return;
    fprintf(stderr, "broken rule: %s\n", rule);
    abort();
}

static void service_note(int64_t id) {
    const char *path = getenv("SERVICE_JOURNAL");
    int journal = path && id ? open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (journal < 0)
        return;
    dprintf(journal, "%lld\n", (long long)id);
    close(journal);
}

static void service_nap(int64_t ms) {
    if (ms)
        usleep((useconds_t)ms * 1000);
}

static void service_wait(const char *gate) {
    int file = open(gate, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file >= 0)
        close(file);
    while (access(gate, F_OK) == 0)
        service_nap(1);
}

static struct object *object_new(struct object *parent) {
    struct object *object = calloc(1, sizeof *object);
    service_check(object && (!parent || parent->mark == ALIVE), "a parent is alive");
    object->mark = ALIVE;
    object->parent = parent;
    if (parent)
        parent->children++;
    objects++;
    return object;
}

static void object_free(struct object *object) {
    service_check(atomic_exchange(&object->mark, 0) == ALIVE, "an object is destroyed once");
    service_check(!object->users && !object->children, "a destructor follows the calls and the children of its object");
    if (object->parent) {
        service_check(!object->parent->users, "a destructor waits for the calls of the parent");
        object->parent->children--;
    }
    if (only == object)
        only = NULL;
    objects--;
    free(object);
}

/* Returns how many calls use the object. */
static int object_use(struct object *object, int64_t ms, const char *gate) {
    service_check(object->mark == ALIVE, "no call follows the destructor");
    int users = ++object->users;
    service_nap(ms);
    if (gate)
        service_wait(gate);
    object->users--;
    return users;
}

static void statement_use(struct object *statement, int64_t ms, const char *gate) {
    service_check(statement->mark == ALIVE, "no call follows the destructor");
    service_check(object_use(statement->parent, ms, gate) == 1, "a call has a db to itself");
}

HM_HANDLE(db, struct object, object_free)
HM_HANDLE(statement, struct object, object_free)
HM_HANDLE(rules, struct object, object_free)
HM_SHARED(rules)

/* ---- objects ---- */

HM_DEF(db, open, (int, id), (int, ms)) {
    service_note(id);
    service_nap(ms);
    return object_new(NULL);
}
HM_PARALLEL(open)

HM_DEF(db, open_after, (string, gate)) {
    service_wait(gate);
    return object_new(NULL);
}
HM_PARALLEL(open_after)

HM_DEF(statement, prepare, (db, db), (int, id), (int, ms)) {
    service_note(id);
    service_check(object_use(db, ms, NULL) == 1, "a call has a db to itself");
    return object_new(db);
}
HM_PARALLEL(prepare)

HM_DEF(void, step, (statement, statement), (int, id), (int, ms)) {
    service_note(id);
    statement_use(statement, ms, NULL);
}
HM_PARALLEL(step)

HM_DEF(void, step_until, (statement, statement), (string, gate)) { statement_use(statement, 0, gate); }
HM_PARALLEL(step_until)

HM_DEF(void, copy, (db, from), (db, to), (int, id), (int, ms)) {
    service_note(id);
    service_check(object_use(from, ms, NULL) == 1 && object_use(to, ms, NULL) == 1, "a call has a db to itself");
}
HM_PARALLEL(copy)

/* All callers get one object. */
HM_DEF(rules, common, (int, id), (int, ms)) {
    service_note(id);
    service_nap(ms);
    if (!only)
        only = object_new(NULL);
    return only;
}

HM_DEF(int, match, (rules, rules), (int, id), (int, ms)) {
    service_note(id);
    return object_use(rules, ms, NULL);
}
HM_PARALLEL(match)

HM_DEF(int, match_until, (rules, rules), (string, gate)) { return object_use(rules, 0, gate); }
HM_PARALLEL(match_until)

HM_DEF(int, count) { return objects; }
HM_PARALLEL(count)

HM_DEF(term, echo, (term, value)) { return value; }

/* ---- plain values ---- */

HM_DEF(void, load, (int, ms)) {
    service_nap(ms);
    loads++;
}
HM_PARALLEL(load)

/* Returns how often load has run. */
HM_DEF(int, work, (binary, ballast), (int, id), (int, ms)) {
    (void)ballast;
    service_note(id);
    service_nap(ms);
    return loads;
}
HM_PARALLEL(work)

HM_DEF(int, os_pid) { return getpid(); }
HM_PARALLEL(os_pid)

HM_DEF(void, hold, (string, gate)) { service_wait(gate); }
HM_PARALLEL(hold)

HM_DEF(void, block, (string, gate)) { service_wait(gate); }

HM_DEF(void, hang) {
    while (hm_work_is_wanted())
        service_nap(1);
    cancels++;
}
HM_PARALLEL(hang)

HM_DEF(int, cancelled) { return cancels; }
HM_PARALLEL(cancelled)

HM_DEF(db, report, (int, pages)) {
    const struct hm_function_call *call = hm_current_call();
    for (int64_t page = 1; page <= pages; page++)
        hm_sendf(call->self, hm_to_pid(call->caller), "{page, ~i}", page);
    return object_new(NULL);
}
HM_PARALLEL(report)

HM_DEF(term, caller, (binary, ballast)) {
    (void)ballast;
    return hm_make("~p", hm_current_call()->caller);
}

HM_DEF(term, misspelt) { return hm_make("{Ok, 1}"); }
HM_DEF(void, crash) { _exit(3); }
