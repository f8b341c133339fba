/* Typed functions of plain values, which typed_places_SUITE runs in each place. */
#include <hermod/native.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum shade { light, dark };

HM_ENUM(shade, enum shade, light, dark)
HM_OPTIONAL(maybe_int, int)
HM_STRUCT(page, "", (maybe_int, limit))
HM_TUPLE(point, (double, x), (double, y))
HM_LIST(points, point)
HM_MAP(counts, string, uint64)
HM_KEYWORDS(style, (shade, shade), (boolean, bold))
HM_STRUCT(shape, "Alike.Shape", (atom, name), (binary, data), (points, points), (counts, counts), (style, style), (term, tag))

static const char *word;

HM_SETUP((string, text)) { word = text; }

HM_DEF(string, word) { return word; }
HM_DEF(shape, same, (shape, shape)) { return shape; }
HM_DEF(int, rows, (page, page)) { return page.limit.is_set ? page.limit.value : 1000; }
HM_DEF(size, length, (string, path)) { return strlen(path); }
HM_DEF(shade, no_shade) { return (enum shade)7; }
HM_DEF(term, bad_pattern) { return hm_make("{Ok, 1}"); }
HM_DEF(void, no_memory) { hm_scratch(SIZE_MAX); }
HM_DEF(void, store, (term, tree)) { (void)tree; }
HM_DEF(void, print, (string, line)) { printf("%s\n", line); }

static void fail(int how) {
    if (how == 1)
        hm_fail("it has failed");
    if (how == 2)
        HM_FAIL(locked);
    if (how == 3)
        hm_fail_argument("it is wrong");
}

static int report(int steps) {
    const struct hm_function_call *call = hm_current_call();
    for (int step = 1; step <= steps; step++)
        hm_sendf(call->self, hm_to_pid(call->caller), "{step, ~i}", step);
    return steps;
}

HM_DEF(void, fail, (int, how)) { fail(how); }
HM_DEF_OK(int, try_to, (int, how)) { return fail(how), how; }
HM_DEF(double, divide, (double, a), (double, b)) { return a / b; }
HM_DEF(int, report, (int, steps)) { return report(steps); }

HM_DEF(void, parallel_fail, (int, how)) { fail(how); }
HM_PARALLEL(parallel_fail)
HM_DEF(double, parallel_divide, (double, a), (double, b)) { return a / b; }
HM_PARALLEL(parallel_divide)
HM_DEF(int, parallel_report, (int, steps)) { return report(steps); }
HM_PARALLEL(parallel_report)

/* ---- a thread that nobody joins ---- */

static hm_node *node;
static hm_pid subscriber;
static atomic_int readings;

static void *read_sensor(void *reading) {
    for (;; usleep(1000)) {
        if (strcmp(word, "sesame") != 0)
            abort();
        hm_post(node, hm_to_pid(subscriber), hm_build_term(reading));
        if (readings < 0)
            hm_node_log(node, HM_LOG_ERROR, "alike.late", "the node has stopped");
        readings++;
    }
    return NULL;
}

HM_DEF(void, subscribe, (pid, pid)) {
    pthread_t thread;
    hm_build *reading = hm_build_new();
    hm_put_atom(reading, "reading");
    node = hm_node_of(hm_current_call()->self);
    subscriber = pid;
    pthread_create(&thread, NULL, read_sensor, reading);
}

/* Lets the thread go on after the node has stopped. */
__attribute__((destructor)) static void close_sensor(void) {
    for (readings = node ? -3 : 0; readings < 0;)
        usleep(1000);
}

/* The start function of the standalone node. In the other places, the functions are exported already. */
int hermod_load(hm_node *started, const char *module) {
    int count = hm_export_definitions(started, module);
    return count < 0 ? count : HM_OK;
}

/* Both libraries have a handle with these names. */
static int closed;
static void counter_free(int *counter) {
    closed++;
    free(counter);
}
HM_HANDLE(counter, int, counter_free)
HM_DEF(counter, open_first) { return calloc(1, sizeof(int)); }
HM_DEF(int, closed_first) { return closed; }
