/* HM_SETUP: a call whose arguments come from a keyword list, and whose memory is kept. */
#include <stdio.h>
#include <stdlib.h>

#include "etf/terms.h"
#include "node/node.h"
#include "otp/typed/call.h"

bool setups_add(struct setups *setups, const struct hm_definition *definition) {
    struct hm_definition **last = &setups->first;
    while (*last)
        last = &(*last)->next;
    *last = scratch_alloc(&setups->memory, sizeof **last);
    if (!*last)
        return false;
    **last = *definition;
    (*last)->next = NULL;
    return true;
}

/* A thread that a set-up has started may use its values until the program exits. */
void setups_fini(struct setups *setups, hm_node *node) {
    free(setups->keys);
    scratch_run_deferred(&setups->memory);
    if (node->stays_until_exit)
        node->kept_memory = setups->memory.items;
    else
        scratch_fini(&setups->memory);
}

static bool setups_note_key(struct setups *setups, const char *name) {
    for (size_t i = 0; i < setups->key_count; i++)
        if (strcmp(setups->keys[i].name, name) == 0)
            return true;
    struct hm_field *keys = realloc(setups->keys, (setups->key_count + 1) * sizeof *keys);
    if (!keys)
        return false;
    keys[setups->key_count++] = (struct hm_field){.name = name};
    setups->keys = keys;
    return true;
}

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
    if (!setups_note_key(&call->typed->setups, call->name))
        return call_fail(call, FAILURE_MEMORY, NULL);
    if (find_option(call->options, call->name, &term))
        return call_read(call, codec, term, value);
    if (codec->kind == HM_CODEC_OPTIONAL)
        return hm_read(codec, ATOM_TERM("nil"), value);
    hm_fail("the option setup lacks the key %s", call->name);
    return false;
}

/* The only set-up checks before its body, whose failure would otherwise hide a misspelt key. */
bool setup_check_keys(struct typed_call *call) {
    const struct setups *setups = &call->typed->setups;
    if (setups->has_several && call->definition != &setup_check_options)
        return true;
    const struct hm_codec keys = {.kind = HM_CODEC_KEYWORDS, .name = "a keyword list", .fields = setups->keys, .field_count = setups->key_count};
    hm_term *found = hm_scratch(keys.field_count * sizeof *found);
    call->name = "setup";
    return found && hm_read_fields(&keys, call->options.bytes, found);
}

static void setup_run_empty(void) {
    hm_begin_body();
}

const struct hm_definition setup_check_options = {.kind = HM_DEFINES_SETUP, .run = setup_run_empty};

bool setup_run(struct typed *typed, const struct hm_definition *definition, struct hm_function_call *function, hm_term options, char **why) {
    struct typed_call call = {.typed = typed, .definition = definition, .function = function, .scratch = typed->setups.memory};
    void *copy = scratch_alloc(&call.scratch, options.size);
    if (copy) {
        call.options = (hm_term){memcpy(copy, options.bytes, options.size), options.size};
        call_run_body(&call);
    }
    if (call.failure != FAILURE_ARGUMENT || call.has_begun)
        *why = call.text ? strdup(call.text) : NULL;
    else if (asprintf(why, "%s%s: %s", call.name, call.path, call.text) < 0)
        *why = NULL;
    typed->setups.memory = call.scratch;
    free(call.arguments.at);
    free(call.text);
    return copy && call.failure == FAILURE_NONE;
}
