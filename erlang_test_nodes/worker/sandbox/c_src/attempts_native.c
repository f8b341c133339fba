/* The attempts as functions of a child. Each takes a request and returns the outcome. */
#include <hermod/native.h>
#include <string.h>

#include "attempts.h"

static enum hm_outcome answer(struct hm_function_call *call, const char *outcome) {
    hm_put_binary(call->result, outcome, strlen(outcome));
    return HM_VALUE;
}

static enum hm_outcome try_with(struct hm_function_call *call, const char *(*attempt)(const char *)) {
    char request[REQUEST_BYTES] = "";
    size_t size;
    return hm_get_text(call->arguments[0], request, sizeof request - 1, &size) ? answer(call, attempt(request)) : hm_raise(call, "badarg");
}

static enum hm_outcome here(struct hm_function_call *call) {
    return try_with(call, attempt_here);
}

static enum hm_outcome in_thread(struct hm_function_call *call) {
    return try_with(call, attempt_in_thread);
}

static enum hm_outcome of_constructor(struct hm_function_call *call) {
    return answer(call, attempts_of_constructor());
}

HM_NATIVE(HM_FUNCTION(here, 1), HM_FUNCTION(in_thread, 1), HM_FUNCTION(of_constructor, 0))
