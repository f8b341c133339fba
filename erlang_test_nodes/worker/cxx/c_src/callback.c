/* Callbacks and sources for worker_callback_SUITE. */
#include <hermod/native.h>
#include <math.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

HM_LIST(ints, int)
HM_CALLBACK(action, void)
HM_CALLBACK(mapper, term, (term, value))
HM_CALLBACK(folder, string, (string, item), (string, so_far))
HM_CALLBACK(lister, ints)
HM_CALLBACK(predicate, bool, (double, value))
HM_SOURCE(terms, term)
HM_SOURCE(strings, string)
HM_SOURCE(chunks, binary)

static int failures;

HM_DEF(int, os_pid) { return getpid(); }
HM_DEF(int, failures) { return failures; }

HM_DEF(term, apply, (mapper, map), (term, value)) {
    failures += !mapper_call(map, value, &value);
    return value;
}

HM_DEF_OK(void, repeat, (int, times), (action, act)) {
    while (times-- > 0)
        failures += !action_call(act);
}

HM_DEF(string, fold, (strings, items), (folder, combine)) {
    const char *item, *so_far = "";
    while (strings_next(items, &item) && folder_call(combine, item, so_far, &so_far))
        continue;
    failures += hm_has_failed();
    return so_far;
}

HM_DEF(ints, list, (lister, make)) {
    struct ints list = {0};
    lister_call(make, &list);
    return list;
}

HM_DEF(binary, last, (chunks, input), (int, most)) {
    struct hm_text chunk = {0};
    while (most-- > 0 && chunks_next(input, &chunk))
        if ((uintptr_t)chunk.at % 16)
            hm_fail("a chunk is not aligned");
    return chunk;
}

HM_DEF(bool, test_nan, (predicate, test)) {
    bool holds;
    return predicate_call(test, NAN, &holds) && holds;
}

HM_STREAM(map, (terms, items), (mapper, map)) {
    hm_term item;
    while (terms_next(items, &item) && mapper_call(map, item, &item) && HM_YIELD(term, item))
        continue;
}

HM_DEF(void, send_first, (pid, to), (term, message), (action, act)) {
    hm_send_many(hm_current_call()->self, &to, 1, message);
    action_call(act);
}

/* ---- handles ---- */

static int alive;

static int *box_new(int value) {
    int *box = malloc(sizeof *box);
    if (!box)
        abort();
    *box = value;
    alive++;
    return box;
}

static void box_free(int *box) {
    alive--;
    free(box);
}

HM_HANDLE(box, int, box_free)
HM_CALLBACK(trader, box, (box, offer))

HM_DEF(int, alive) { return alive; }
HM_DEF(box, new, (int, value)) { return box_new(value); }
HM_DEF(int, get, (box, box)) { return *box; }

/* Offers boxes from 1 to `count`, and returns one with the sum of those that it gets. */
HM_DEF(box, trade, (int, count), (trader, trade)) {
    int sum = 0, *got;
    for (int i = 1; i <= count; i++)
        if (trader_call(trade, box_new(i), &got))
            sum += *got;
    return box_new(sum);
}

/* ---- misuse ---- */

static struct action kept;

HM_DEF(void, keep, (action, act)) { kept = act; }
HM_DEF(bool, use_kept) { return action_call(kept); }
HM_DEF(bool, use_kept_first, (action, other)) { return action_call(kept) && action_call(other); }

static void *run_action(void *act) {
    failures += !action_call(*(struct action *)act);
    return NULL;
}

HM_DEF(void, on_thread, (action, act)) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_action, &act) == 0)
        pthread_join(thread, NULL);
}

/* Asks for any position, with up to one argument. */
HM_DEF(bool, forge, (action, act), (terms, items), (unsigned, position), (bool, has_argument)) {
    struct hm_callback_value values[] = {{&hm_codec_unsigned, &position}, {0}};
    (void)items;
    act.callback.position = position;
    act.callback.arity = has_argument;
    return hm_callback_run(&act.callback, values + !has_argument);
}

/* Passes the result of binary_to_term, which the worker was never given as a term. */
HM_DEF(bool, pass_decoded, (mapper, map), (binary, encoded)) {
    hm_term term = {(const unsigned char *)encoded.at + 1, encoded.size - 1};
    return mapper_call(map, term, &term);
}
