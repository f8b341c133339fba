/* The same function in a typed and an untyped version, a callback, and handles of 64 bytes. */
#include <hermod/native.h>
#include <stdlib.h>

static enum hm_outcome by_hand(struct hm_function_call *call) {
    int64_t number;
    struct hm_text text;
    if (!hm_get_int64(call->arguments[0], &number) || !hm_match(call->arguments[1], "~b", &text))
        return hm_raise(call, "badarg");
    hm_put_int64(call->result, number + (int64_t)text.size);
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(by_hand, 2))

HM_DEF(int64, typed, (int64, number), (binary, text)) { return number + (int64_t)text.size; }

HM_CALLBACK(action, void)

HM_DEF(void, repeat, (int, times), (action, act)) {
    while (times > 0 && action_call(act))
        times--;
}

HM_DEF(void, empty) {}

static int64_t alive;

static void object_free(void *object) {
    alive--;
    free(object);
}

HM_HANDLE(object, void, object_free)

HM_DEF(object, make) {
    alive++;
    return malloc(64);
}

HM_DEF(int64, alive) { return alive; }
