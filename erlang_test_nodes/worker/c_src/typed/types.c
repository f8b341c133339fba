/* Typed functions for worker_typed_SUITE: round trips of each type, failures, and set-up. */
#include <hermod/native.h>
#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#define SAME(type) \
    HM_DEF(type, same_##type, (type, value)) { return value; }

HM_LIST(ints, int)
HM_LIST(matrix, ints)
HM_MAP(counts, string, int)
HM_OPTIONAL(maybe_int, int)
HM_OPTIONAL(maybe_string, string)
HM_TUPLE(point, (double, x), (double, y))
HM_STRUCT(place, "MyApp.Place", (string, name), (point, at), (maybe_int, floor))
HM_STRUCT(span, "", (int, from), (int, to))
HM_KEYWORDS(options, (bool, caseless), (int8, level), (string, locale))

SAME(int) SAME(int8) SAME(int16) SAME(int32) SAME(int64) SAME(uint8) SAME(uint16) SAME(uint32) SAME(uint64) SAME(size)
SAME(boolean) SAME(float) SAME(double) SAME(string) SAME(atom) SAME(binary) SAME(pid) SAME(term)
SAME(ints) SAME(matrix) SAME(counts) SAME(maybe_int) SAME(point) SAME(place) SAME(span) SAME(options)

/* These two have the same names as functions of the C library. */
HM_DEF(int, getpid) { return getpid(); }
HM_DEF(int64, step, (int, a), (int, b)) { return (int64_t)a + b; }

HM_DEF(void, nothing) {}
HM_DEF_OK(void, nothing_ok) {}
HM_DEF(string, null) { return NULL; }
HM_DEF(double, not_a_number) { return NAN; }
HM_DEF(term, pair, (int, a), (string, b)) { return hm_make("{~i, ~s}", a, b); }
HM_DEF(string, copy, (string, text)) { return hm_defer(free, strdup(text)); }

HM_DEF(binary, filled, (size, size), (uint8, byte)) {
    char *bytes = hm_scratch(size);
    return (struct hm_text){bytes ? memset(bytes, byte, size) : NULL, size};
}

static int half(int number) {
    if (number < 0)
        hm_fail_argument("%d is negative", number);
    if (number % 2)
        hm_fail("%d is odd", number);
    return number / 2;
}

HM_DEF(int, half, (int, number)) { return half(number); }
HM_DEF_OK(int, half_ok, (int, number)) { return half(number); }

HM_DEF(int, crash, (size, address)) { return *(volatile int *)address; }

static enum hm_outcome by_hand(struct hm_function_call *call) {
    hm_put_atom(call->result, "mixed");
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(by_hand, 0))

static const char *greeting;
static int setups;

HM_SETUP((maybe_string, greeting_text), (maybe_string, unless_exists)) {
    setups++;
    greeting = greeting_text.value;
    if (unless_exists.is_set && access(unless_exists.value, F_OK) == 0)
        hm_fail("%s exists", unless_exists.value);
}

HM_DEF(term, greeting) { return hm_make("{~s, ~i}", greeting, setups); }
