/* layer: vm
 * Simulates a worker that writes arbitrary data into the shared page at any moment. The VM's side must return, and no answer may exceed its capacity.
 *
 * The input is a list of calls, each a struct step. The calls are made twice. First this thread writes each step between the request and the wait, which is
 * repeatable. Then another thread writes all steps over and over. The whole input is also searched for node names. */
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "vm/caller.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { MAX_STEPS = 32, RACING_ROUNDS = 128, WAIT_NS = 1000 };

struct step {
    uint32_t capacity;                                                /* the caller's capacity */
    uint32_t state, size, exports_size, answer_capacity, is_sleeping; /* what the worker writes */
};

struct script {
    struct caller caller;
    struct step steps[MAX_STEPS];
    size_t count;
    _Atomic bool has_started, is_over;
};

/* ---- calls ---- */

static void scribble(struct shared_page *page, const struct step *step) {
    page->is_sleeping = step->is_sleeping;
    page->answer_capacity = step->answer_capacity;
    page->size = step->size;
    page->exports_size = step->exports_size;
    page->bytes[step->size % SHARED_PAGE_BYTES] = (uint8_t)step->state;
    page->state = step->state;
}

static void *keep_scribbling(void *argument) {
    struct script *script = argument;
    script->has_started = true;
    for (size_t i = 0; !script->is_over; i++)
        scribble(script->caller.page, &script->steps[i % script->count]);
    return NULL;
}

static void call(struct caller *caller, const struct step *step, bool is_racing) {
    size_t capacity = step->capacity % (SHARED_PAGE_BYTES + 1);
    struct answer_sizes sizes;
    caller_send(caller, capacity, capacity);
    if (!is_racing)
        scribble(caller->page, step);
    bool is_answered = caller_await(caller, is_racing ? WAIT_NS : 0, &sizes);
    assert(is_racing || is_answered == (step->state == SHARED_ANSWER));
    if (!is_answered)
        return;
    assert(sizes.payload <= capacity && sizes.exports <= capacity - sizes.payload);
    if (!is_racing && (uint64_t)step->size + step->exports_size <= capacity)
        assert(sizes.payload == step->size && sizes.exports == step->exports_size);
}

static void play(struct script *script) {
    pthread_t worker;
    if (caller_open(&script->caller) != 0)
        abort();
    for (size_t i = 0; i < script->count; i++)
        call(&script->caller, &script->steps[i], false);

    if (pthread_create(&worker, NULL, keep_scribbling, script) != 0)
        abort();
    while (!script->has_started)
        sched_yield();
    for (size_t i = 0; i < RACING_ROUNDS * script->count; i++)
        call(&script->caller, &script->steps[i % script->count], true);
    script->is_over = true;
    pthread_join(worker, NULL);
    caller_close(&script->caller);
}

/* ---- node names ---- */

static bool contains(struct bytes bytes, struct bytes name) {
    for (size_t i = 0; i + name.size <= bytes.size; i++)
        if (memcmp(bytes.at + i, name.at, name.size) == 0)
            return true;
    return false;
}

static void search(struct bytes bytes) {
    const struct bytes names[] = {bytes_of("handle@hermod", 13), bytes_of("aa@a", 4), bytes_of("@b", 2), bytes_of("c@", 2)};
    bool is_any_there = false;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        bool is_there = contains(bytes, names[i]);
        is_any_there |= is_there;
        assert(caller_finds_node(bytes, &names[i], 1) == is_there);
        assert(caller_finds_node(bytes, names, i + 1) == is_any_there);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct script script = {.count = size / sizeof(struct step) < MAX_STEPS ? size / sizeof(struct step) : MAX_STEPS};
    search(bytes_of(data, size));
    if (script.count > 0) {
        memcpy(script.steps, data, script.count * sizeof(struct step));
        play(&script);
    }
    return 0;
}
