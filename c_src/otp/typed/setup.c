/* HM_SETUP: a call whose arguments come from a keyword list, and whose memory is kept. */
#include <stdio.h>
#include <stdlib.h>

#include "node/terms.h"
#include "otp/typed/call.h"

static bool find_option(hm_term options, const char *name, hm_term *value) {
    struct hm_list list;
    hm_term element, pair[2];
    hm_list_begin(options, &list);
    while (hm_list_next(&list, &element)) {
        if (hm_tuple_elements(element, 2, pair) && hm_is_atom(pair[0], name)) {
            *value = pair[1];
            return true;
        }
    }
    return false;
}

bool setup_read_option(struct typed_call *call, const struct hm_codec *codec, void *value) {
    hm_term term;
    call->keys[call->position - 1].name = call->name;
    if (find_option(call->options, call->name, &term))
        return hm_read(codec, term, value);
    if (codec->kind == HM_CODEC_OPTIONAL)
        return hm_read(codec, ATOM_TERM("nil"), value);
    hm_fail("the option setup lacks the key %s", call->name);
    return false;
}

bool setup_check_keys(struct typed_call *call) {
    const struct hm_codec keys = {
        .kind = HM_CODEC_KEYWORDS, .name = "a keyword list", .fields = call->keys, .field_count = call->position};
    hm_term found[SETUP_KEYS];
    call->name = "setup";
    return hm_find_fields(&keys, call->options, found);
}

char *setup_run(struct typed *typed, struct hm_function_call *function, hm_term options, bool *has_failed) {
    struct typed_call call = {.typed = typed, .definition = typed->setup, .function = function};
    void *copy = scratch_alloc(&call.scratch, options.size);
    char *text = NULL;
    if (copy) {
        call.options = (hm_term){memcpy(copy, options.bytes, options.size), options.size};
        call_run_body(&call);
    }
    *has_failed = !copy || call.failure != FAILURE_NONE;
    if (call.failure != FAILURE_ARGUMENT || call.has_begun)
        text = call.text ? strdup(call.text) : NULL;
    else if (asprintf(&text, "%s%s: %s", call.name, call.path, call.text) < 0)
        text = NULL;
    scratch_fini(&typed->setup_memory);
    typed->setup_memory = call.scratch;
    free(call.arguments.at);
    free(call.text);
    return text;
}
