/*
 * Functions and Enumerables as arguments of typed functions. <hermod/native.h> includes this
 * header. docs/howto/callbacks.md is the manual.
 *
 *     HM_CALLBACK(pricer, double, (string, item))
 *
 *     HM_DEF(double, two_teas, (pricer, price)) {
 *         double one;
 *         return pricer_call(price, "tea", &one) ? 2 * one : 0;
 *     }
 *
 * A callback or source works only during the call that got it, and on that call's thread. Strings,
 * binaries, lists and terms in its value live until it gives its next value, or the call ends.
 */
#ifndef HERMOD_CALLBACK_H
#define HERMOD_CALLBACK_H

#include <hermod/define.h>

/* HM_CALLBACK(NAME, RESULT, (TYPE, NAME) ...) defines the type NAME for functions of the caller,
 * `struct NAME`, and
 *
 *     bool NAME_call(struct NAME callback, PARAMETER ..., RESULT *result);
 *
 * A RESULT of `void` has no pointer. If NAME_call returns false, the call has failed and *result is
 * unchanged. The body should then clean up and return. */
#define HM_CALLBACK(name, ...)                                                                      \
    HM_CALLBACK_TYPE(name, HM_ITEMS(__VA_ARGS__), "CALLBACK(" #name ", " #__VA_ARGS__ ")")          \
    HM_CALLBACK_FUNCTION(name, name##_call, HM_HEAD(__VA_ARGS__), __VA_ARGS__)

/* Defines the type NAME for Enumerables whose items have this type, `struct NAME`, and
 *
 *     bool NAME_next(struct NAME source, TYPE *item);
 *
 * NAME_next returns false at the end, or if the call has failed. hm_has_failed tells which. */
#define HM_SOURCE(name, type)                                                                       \
    HM_CALLBACK_TYPE(name, HM_ARITY_OF_SOURCE, "SOURCE(" #name ", " #type ")")                      \
    HM_CALLBACK_FUNCTION(name, name##_next, type, type)

#ifdef __cplusplus
extern "C" {
#endif

/* Returns whether the running call has failed, for example by hm_fail or in a callback. Returns true
 * on a thread that runs no call. */
HM_API bool hm_has_failed(void);

/* ---- the internals of the macros. Applications do not use them ---- */

enum { HM_ARITY_OF_SOURCE = -1 };

/* It points to nothing in its call, so a copy can outlive that call. */
struct hm_callback {
    uint64_t call;
    const char *name;
    unsigned position;
    int arity;
};

struct hm_callback_value {
    const struct hm_codec *codec;
    void *at;
};

/* Like hm_read, for a callback or source. */
HM_API bool hm_callback_read(hm_term term, int arity, struct hm_callback *callback);
/* `values` has the arguments, and then the result. A result without a codec is ignored. */
HM_API bool hm_callback_run(const struct hm_callback *callback, const struct hm_callback_value *values);

#ifdef __cplusplus
}
#endif

#define HM_CALLBACK_TYPE(name, arity, signature)                                                    \
    typedef struct name { struct hm_callback callback; } hm_ctype_##name;                           \
    static bool hm_callback_read_##name(hm_term hm_given, void *hm_value) {                         \
        return hm_callback_read(hm_given, arity, (struct hm_callback *)hm_value);                   \
    }                                                                                               \
    __attribute__((unused)) static const struct hm_codec hm_codec_##name = {                        \
        HM_CODEC_CUSTOM, #name, sizeof(struct name), 0, 0, 0, 0, HM_SIGNATURE signature,            \
        hm_callback_read_##name, 0};

#define HM_CALLBACK_VALUE_(type, name) {&hm_codec_##type, (void *)&name},
#define HM_CALLBACK_VALUE(x, pair) HM_CALLBACK_VALUE_ pair

/* The variable arguments are the result's type and the pairs. */
#define HM_CALLBACK_RETURNS_void ~, HM_CALLBACK_WITHOUT_RESULT
#define HM_CALLBACK_FUNCTION(name, function, type, ...)                                             \
    __attribute__((unused)) static inline bool                                                      \
    HM_PICK(HM_PASTE(HM_CALLBACK_RETURNS_, type), HM_CALLBACK_WITH_RESULT, ~)(name, function, type, __VA_ARGS__)

#define HM_CALLBACK_WITHOUT_RESULT(name, function, type, ...)                                       \
    function(struct name hm_which HM_EACH(HM_PARAMETER, __VA_ARGS__)) {                             \
        struct hm_callback_value hm_values[] = {HM_EACH(HM_CALLBACK_VALUE, __VA_ARGS__){0, 0}};     \
        return hm_callback_run(&hm_which.callback, hm_values);                                      \
    }

#define HM_CALLBACK_WITH_RESULT(name, function, type, ...)                                          \
    function(struct name hm_which HM_EACH(HM_PARAMETER, __VA_ARGS__), hm_ctype_##type *hm_result) { \
        hm_ctype_##type hm_value;                                                                   \
        struct hm_callback_value hm_values[] = {                                                    \
            HM_EACH(HM_CALLBACK_VALUE, __VA_ARGS__) HM_CALLBACK_VALUE_(type, hm_value)};            \
        if (!hm_callback_run(&hm_which.callback, hm_values))                                        \
            return false;                                                                           \
        *hm_result = hm_value;                                                                      \
        return true;                                                                                \
    }

#endif
