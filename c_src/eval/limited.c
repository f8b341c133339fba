#include "eval/limited.h"

#include "eval/survey.h"
#include "eval/terms.h"

enum {
    MEMORY_FACTOR = 4,    /* a BEAM's max_heap_size also counts the copy that its garbage collector makes */
    STEPS_PER_MS = 20000, /* roughly the evaluator's speed */
    GRACE_MS = 1000,      /* for a busy BEAM */
    VERSION_BYTE = 131,   /* of the external term format */
};

size_t limited_bytes(const struct machine *machine) {
    return machine->limits.memory_bytes * MEMORY_FACTOR;
}

static value named(struct machine *machine, const char *text) {
    return heap_atom(&machine->heap, text, strlen(text));
}

/* Bindings are an orddict, so add them in reverse order of their names. */
static value bind(struct machine *machine, const char *name, value bound, value rest) {
    return heap_cons(&machine->heap, heap_tuple_of(&machine->heap, named(machine, name), bound), rest);
}

static value block(struct machine *machine, value expressions) {
    return heap_tuple_of(&machine->heap, A(block), value_of_small(0), expressions);
}

static value body_of(struct machine *machine, const char *function) {
    value clauses = library_find(machine->library, named(machine, "$limited"), named(machine, function), 0)->clauses;
    return block(machine, form_part(value_head(clauses), 4));
}

/* Returns term_to_binary({Body, Bindings}) for watch/0. */
static value encoded_watch(struct machine *machine, value bytes) {
    struct heap *heap = &machine->heap;
    value bindings = bind(machine, "Ms", heap_integer(heap, (int64_t)(machine->limits.steps / STEPS_PER_MS) + GRACE_MS), VALUE_NIL);
    bindings = bind(machine, "Atoms", value_of_small(SURVEY_ATOMS), bind(machine, "Bytes", bytes, bindings));
    hm_build *build = hm_build_new();
    value binary = VALUE_NONE;
    if (build && terms_write(heap, build, heap_tuple_of(heap, body_of(machine, "watch"), bindings), VALUE_NONE) == HM_OK) {
        const uint8_t version = VERSION_BYTE;
        hm_term term = hm_build_term(build);
        const value parts[] = {heap_binary(heap, &version, 1), heap_binary(heap, term.bytes, term.size)};
        binary = heap->exhausted ? VALUE_NONE : bits_join(machine, parts, 2, 8 * (1 + term.size));
    }
    hm_build_free(build);
    return binary;
}

value limited_call(struct machine *machine, const value call[3], value structs) {
    struct heap *heap = &machine->heap;
    value bytes = heap_integer(heap, (int64_t)limited_bytes(machine));
    value watch = machine->watch ? machine->watch : encoded_watch(machine, bytes);
    if (!watch || heap->exhausted)
        return VALUE_NONE;
    machine->watch = watch;
    value body = body_of(machine, "call");
    value bindings = bind(machine, "Watcher", heap_tuple_of(heap, body_of(machine, "wait"), bind(machine, "Watch", watch, VALUE_NIL)), VALUE_NIL);
    if (structs != VALUE_NIL) {
        body = block(machine, heap_list(heap, 2, (value[]){body_of(machine, "check_structs"), body}, VALUE_NIL));
        bindings = bind(machine, "Structs", structs, bindings);
    }
    bindings = bind(machine, "Call", heap_cons(heap, named(machine, "outcome"), heap_list(heap, 3, call, VALUE_NIL)), bindings);
    value none = named(machine, "none");
    value arguments = heap_list(heap, 5, (value[]){body, bind(machine, "Bytes", bytes, bindings), none, none, A(value)}, VALUE_NIL);
    return heap->exhausted ? VALUE_NONE : arguments;
}

const char *limited_reached(const struct hm_rpc_result *result) {
    hm_term which;
    if (result->error != HM_EEXIT || result->kind != HM_RPC_SIGNAL)
        return NULL;
    if (hm_match(result->value, "{'$limit', ~t}", &which))
        return hm_is_atom(which, "atoms") ? "atoms" : hm_is_atom(which, "steps") ? "steps" : "memory";
    return hm_is_atom(result->value, "killed") ? "memory" : NULL;
}
