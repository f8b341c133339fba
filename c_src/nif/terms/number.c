/* Integers and floats, and their order. */
#include <float.h>
#include <limits.h>
#include <math.h>

#include "nif/terms/private.h"

enum { OTP_WITH_TWO_ZEROS = 27 };

static bool zeros_differ = true;

void terms_set_otp_release(int release) {
    zeros_differ = release >= OTP_WITH_TWO_ZEROS;
}

/* ---- integers ---- */

static void digits_set(struct digits *digits, bool is_negative, uint64_t magnitude) {
    *digits = (struct digits){.is_negative = is_negative, .at = digits->storage};
    for (; magnitude; magnitude >>= 8)
        digits->storage[digits->size++] = (uint8_t)magnitude;
}

static uint64_t magnitude_of_digits(const uint8_t *digits, size_t size) {
    uint64_t magnitude = 0;
    while (size--)
        magnitude = magnitude << 8 | digits[size];
    return magnitude;
}

static uint64_t magnitude_of(int64_t value) {
    return value < 0 ? -(uint64_t)value : (uint64_t)value;
}

ERL_NIF_TERM integer_from_digits(ErlNifEnv *env, bool is_negative, const uint8_t *digits, size_t size) {
    while (size && !digits[size - 1])
        size--;
    uint64_t magnitude = size <= sizeof magnitude ? magnitude_of_digits(digits, size) : UINT64_MAX;
    if (magnitude <= SMALL_MAX)
        return small_term(is_negative ? -(intptr_t)magnitude : (intptr_t)magnitude);
    struct big *big = env_allocate(env, sizeof *big + size);
    *big = (struct big){BOX_BIG, is_negative, size};
    memcpy(big->digits, digits, size);
    return (ERL_NIF_TERM)big;
}

void integer_to_digits(ERL_NIF_TERM integer, struct digits *digits) {
    if (tag_of(integer) == TAG_SMALL) {
        digits_set(digits, small_value(integer) < 0, magnitude_of(small_value(integer)));
    } else {
        const struct big *big = (const struct big *)integer;
        *digits = (struct digits){.is_negative = big->is_negative, .size = big->size, .at = big->digits};
    }
}

static ERL_NIF_TERM integer_make(ErlNifEnv *env, bool is_negative, uint64_t magnitude) {
    if (magnitude <= SMALL_MAX)
        return small_term(is_negative ? -(intptr_t)magnitude : (intptr_t)magnitude);
    struct digits digits;
    digits_set(&digits, is_negative, magnitude);
    return integer_from_digits(env, is_negative, digits.at, digits.size);
}

ERL_NIF_TERM enif_make_int64(ErlNifEnv *env, ErlNifSInt64 i) { return integer_make(env, i < 0, magnitude_of(i)); }
ERL_NIF_TERM enif_make_uint64(ErlNifEnv *env, ErlNifUInt64 i) { return integer_make(env, false, i); }
ERL_NIF_TERM enif_make_long(ErlNifEnv *env, long i) { return enif_make_int64(env, i); }
ERL_NIF_TERM enif_make_ulong(ErlNifEnv *env, unsigned long i) { return enif_make_uint64(env, i); }
ERL_NIF_TERM enif_make_int(ErlNifEnv *env, int i) { return enif_make_int64(env, i); }
ERL_NIF_TERM enif_make_uint(ErlNifEnv *env, unsigned i) { return enif_make_uint64(env, i); }

/* Whether the term is an integer from -below_zero to max. `value` is in two's complement. */
static bool integer_get(ERL_NIF_TERM term, uint64_t below_zero, uint64_t max, uint64_t *value) {
    const struct big *big = (const struct big *)term;
    bool is_negative;
    uint64_t magnitude;
    if (tag_of(term) == TAG_SMALL) {
        is_negative = small_value(term) < 0;
        magnitude = magnitude_of(small_value(term));
    } else if (kind_of(term) == BOX_BIG && big->size <= sizeof magnitude) {
        is_negative = big->is_negative;
        magnitude = magnitude_of_digits(big->digits, big->size);
    } else {
        return false;
    }
    *value = is_negative ? -magnitude : magnitude;
    return magnitude <= (is_negative ? below_zero : max);
}

#define INTEGER_GETTER(name, type, min, max)                    \
    int name(ErlNifEnv *env, ERL_NIF_TERM term, type *ip) {     \
        uint64_t value;                                         \
        if (!integer_get(term, magnitude_of(min), max, &value)) \
            return false;                                       \
        *ip = (type)value;                                      \
        return true;                                            \
    }

INTEGER_GETTER(enif_get_int, int, INT_MIN, INT_MAX)
INTEGER_GETTER(enif_get_uint, unsigned, 0, UINT_MAX)
INTEGER_GETTER(enif_get_long, long, LONG_MIN, LONG_MAX)
INTEGER_GETTER(enif_get_ulong, unsigned long, 0, ULONG_MAX)
INTEGER_GETTER(enif_get_int64, ErlNifSInt64, INT64_MIN, INT64_MAX)
INTEGER_GETTER(enif_get_uint64, ErlNifUInt64, 0, UINT64_MAX)

/* ---- floats ---- */

ERL_NIF_TERM enif_make_double(ErlNifEnv *env, double d) {
    if (!isfinite(d))
        return enif_make_badarg(env);
    struct real *real = env_allocate(env, sizeof *real);
    *real = (struct real){BOX_FLOAT, d};
    return (ERL_NIF_TERM)real;
}

int enif_get_double(ErlNifEnv *env, ERL_NIF_TERM term, double *dp) {
    if (kind_of(term) != BOX_FLOAT)
        return false;
    *dp = ((const struct real *)term)->value;
    return true;
}

/* ---- the order ---- */

static int digits_compare(const struct digits *a, const struct digits *b) {
    if (a->is_negative != b->is_negative)
        return a->is_negative ? -1 : 1;
    int order = ORDER_OF(a->size, b->size);
    for (size_t i = a->size; order == 0 && i > 0; i--)
        order = ORDER_OF(a->at[i - 1], b->at[i - 1]);
    return a->is_negative ? -order : order;
}

/* Compares without rounding. */
static int integer_compare_to_float(ERL_NIF_TERM integer, double real) {
    struct digits digits;
    integer_to_digits(integer, &digits);

    /* The float's magnitude is `rest` followed by `size` bytes of 0. A float of 2^63 or more has no fraction, and its low byte is 0. */
    uint8_t bytes[DBL_MAX_EXP / 8 + 1] = {0};
    size_t size = 0;
    double rest = real < 0 ? -real : real;
    for (; rest >= 0x1p63; size++)
        rest /= 256;
    uint64_t whole = (uint64_t)rest;
    bool has_fraction = rest > (double)whole;
    for (; whole; whole >>= 8)
        bytes[size++] = (uint8_t)whole;

    int order = digits_compare(&digits, &(struct digits){.is_negative = real < 0, .size = size, .at = bytes});
    return order == 0 && has_fraction ? (real < 0 ? 1 : -1) : order;
}

int number_compare(ERL_NIF_TERM a, ERL_NIF_TERM b, bool exact) {
    if (tag_of(a) == TAG_SMALL && tag_of(b) == TAG_SMALL)
        return ORDER_OF(small_value(a), small_value(b));
    double x, y;
    bool a_is_float = enif_get_double(NULL, a, &x), b_is_float = enif_get_double(NULL, b, &y);
    if (a_is_float && b_is_float)
        return x == y && exact && zeros_differ ? ORDER_OF(!signbit(x), !signbit(y)) : ORDER_OF(x, y);
    if (a_is_float)
        return exact ? 1 : -integer_compare_to_float(b, x);
    if (b_is_float)
        return exact ? -1 : integer_compare_to_float(a, y);
    struct digits a_digits, b_digits;
    integer_to_digits(a, &a_digits);
    integer_to_digits(b, &b_digits);
    return digits_compare(&a_digits, &b_digits);
}
