/* Records why a term does not match its type, and where in its argument that term is. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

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

bool hm_mismatch(const char *expected, hm_term term) {
    struct typed_call *call = call_current(__func__);
    char *text, *got = describe(call->typed, term, PRINTED_BYTES);
    if (!got || asprintf(&text, "expected %s, got %s", expected, got) < 0)
        text = NULL;
    free(got);
    return call_fail(call, FAILURE_ARGUMENT, text);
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
    call->path[0] = '\0';
    call->failure = FAILURE_NONE;
    return true;
}
