/* Records why a term does not match its type, and where in its argument that term is. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "etf/view.h"
#include "otp/typed/call.h"

enum { PRINTED_BYTES = 200, KEY_BYTES = 40 };

/* Returns NULL if allocation fails. */
static char *describe(const struct typed *typed, hm_term term, size_t limit) {
    uint64_t number = handle_number_in(term);
    char *text = NULL;
    if (number) {
        handles_lock(typed->handles);
        const struct handle *handle = handles_find(typed->handles, number);
        const char *type = handle ? handle_type_name(handle) : NULL;
        handles_unlock(typed->handles);
        return asprintf(&text, "a handle%s%s", type ? " of type " : "", type ? type : "") < 0 ? NULL : text;
    }
    if (!term.size)
        return strdup("nothing");
    return hm_term_print(term, typed->syntax, limit, &text) == HM_OK ? text : NULL;
}

/* Replaces the call's text, which says what was expected, with the whole message. `at` is NULL for a term that is absent. */
static void mismatch_print(struct typed_call *call, const uint8_t *at) {
    char *expected = call->text;
    char *got = describe(call->typed, (hm_term){at, at ? (size_t)(view_next(at) - at) : 0}, PRINTED_BYTES);
    if (!got || asprintf(&call->text, "expected %s, got %s", expected, got) < 0) {
        call->text = NULL;
        call->failure = FAILURE_MEMORY;
    }
    free(got);
    free(expected);
    call->mismatched = NULL;
}

/* A term outside the source is printed at once, because a custom codec may have made it, and may free it. */
bool hm_mismatch(const char *expected, hm_term term) {
    struct typed_call *call = call_current(__func__);
    if (call->failure != FAILURE_NONE)
        return false;
    call_fail(call, FAILURE_ARGUMENT, strdup(expected));
    if (!call->text)
        return false;
    if (term.size && (uintptr_t)term.bytes - (uintptr_t)call->source.bytes < call->source.size)
        call->mismatched = term.bytes;
    else
        mismatch_print(call, term.size ? term.bytes : NULL);
    return false;
}

bool call_read(struct typed_call *call, const struct hm_codec *codec, hm_term term, void *value) {
    call->source = term;
    bool fits = hm_read(codec, term, value);
    call->source.size = 0;
    if (call->mismatched)
        mismatch_print(call, call->mismatched);
    return fits;
}

/* A path that is too long loses its innermost part. */
__attribute__((format(printf, 1, 2))) static bool prepend_to_path(const char *format, ...) {
    struct typed_call *call = call_current(__func__);
    char path[2 * PATH_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(path, PATH_BYTES, format, arguments);
    va_end(arguments);
    memcpy(path + strlen(path), call->path, PATH_BYTES);
    memcpy(call->path, path, PATH_BYTES - 1);
    return false;
}

bool hm_mismatch_in_field(const char *name) {
    return prepend_to_path(".%s", name);
}

bool hm_mismatch_in_element(size_t index) {
    return prepend_to_path("[%zu]", index);
}

bool hm_mismatch_in_entry(hm_term key) {
    char *text = describe(call_current(__func__)->typed, key, KEY_BYTES);
    prepend_to_path("[%s]", text ? text : "");
    free(text);
    return false;
}

bool hm_mismatch_in_key(void) {
    return prepend_to_path(" (a key)");
}

bool hm_forget_mismatch(void) {
    struct typed_call *call = call_current(__func__);
    if (call->failure != FAILURE_ARGUMENT)
        return false;
    free(call->text);
    call->text = NULL;
    call->mismatched = NULL;
    call->path[0] = '\0';
    call->failure = FAILURE_NONE;
    return true;
}
