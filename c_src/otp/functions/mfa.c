#include "otp/functions/mfa.h"

#include <stdlib.h>

#include "etf/view.h"
#include "otp/functions/access.h"
#include "otp/functions/libraries.h"
#include "otp/functions/module.h"
#include "otp/functions/terminal.h"

enum { STACK_ARGUMENTS = 8 * 1024 }; /* bytes of them in a stack; of a binary, Elixir prints 4096 characters */

enum mfa_outcome mfa_badarg(struct mfa_call *call) {
    return mfa_error(call, "badarg");
}

enum mfa_outcome mfa_error(struct mfa_call *call, const char *reason) {
    hm_build_reset(call->result);
    hm_put_atom(call->result, reason);
    return MFA_ERROR;
}

void mfa_blame_result(struct hm_node *node, const struct mfa_row *row, hm_build *result) {
    bool is_invalid = hm_build_error(result) == HM_EINVAL;
    const char *problem = is_invalid ? build_problem(result) : "it is larger than 2 GiB, or there is no memory for it";
    log_warn(&node->log, "rpc.result", "the result of %s:%s/%u cannot be sent: %s", row->module, row->function, row->arity, problem);
    hm_build_reset(result);
    if (is_invalid && node->role == NODE_WORKER)
        hm_put_format(result, "{bad_result, ~s}", problem);
    else
        hm_put_atom(result, is_invalid ? "badarg" : "system_limit");
}

static bool is_proper_list(hm_term term, long *length) {
    struct hm_list reader;
    hm_term element;
    if (!hm_list_begin(term, &reader))
        return false;
    for (*length = 0; hm_list_next(&reader, &element); ++*length)
        continue;
    return hm_list_end(&reader, NULL);
}

/* [{M, F, Args, []}]: as the BEAM shows a function that is not there, or a built-in one that failed. Arguments that nobody prints to their end do not
 * travel back to the caller, who has them; their number does, as of any other function. */
static void put_stack(hm_build *result, hm_term module, hm_term function, hm_term arguments) {
    long arity;
    if (arguments.size > STACK_ARGUMENTS && is_proper_list(arguments, &arity))
        hm_put_format(result, "[{~t, ~t, ~i, []}]", module, function, (int64_t)arity);
    else
        hm_put_format(result, "[{~t, ~t, ~t, []}]", module, function, arguments);
}

/* {Reason, Stack} */
static enum mfa_outcome fail(hm_build *result, const char *reason, hm_term module, hm_term function,
                             hm_term arguments) {
    hm_build_reset(result);
    hm_put_tuple(result, 2);
    hm_put_atom(result, reason);
    put_stack(result, module, function, arguments);
    return MFA_ERROR;
}

/* erlang:apply(Fun, Args) of a closure: its code is not here. */
static enum mfa_outcome fail_closure(hm_build *result, const struct fun *fun) {
    const uint8_t *module = fun->module;
    hm_build_reset(result);
    hm_put_format(result, "{undef, [{~t, '-fun-', ~u, []}]}",
                  (hm_term){module, (size_t)(view_skip(module) - module)}, (uint64_t)fun->arity);
    return MFA_ERROR;
}

static hm_term term_at(const uint8_t *at) {
    return (hm_term){at, (size_t)(view_skip(at) - at)};
}

/* Small integers of a STRING_EXT have no bytes of their own, so each argument of that kind gets some here. */
struct arguments {
    hm_term term[MFA_ARGUMENTS];
    unsigned char small[MFA_ARGUMENTS][2];
};

/* Counts all arguments, and keeps the first MFA_ARGUMENTS. Returns false if the list is not proper. */
static bool read_arguments(hm_term list, bool is_closed, long *arity, struct arguments *arguments) {
    struct hm_list reader;
    hm_term element;
    if (!hm_list_begin(list, &reader))
        return false;
    for (*arity = 0; view_list_next(&reader, is_closed, &element); ++*arity) {
        long i = *arity;
        if (i >= MFA_ARGUMENTS)
            continue;
        arguments->term[i] = element;
        if (reader.string) {
            memcpy(arguments->small[i], element.bytes, sizeof arguments->small[i]);
            arguments->term[i] = (hm_term){arguments->small[i], sizeof arguments->small[i]};
        }
    }
    return hm_list_end(&reader, NULL);
}

static enum mfa_outcome add_stack(hm_build *result, hm_term module, hm_term function, hm_term list) {
    hm_term reason;
    if (hm_term_copy(hm_build_term(result), &reason) != HM_OK)
        return fail(result, "system_limit", module, function, list);
    hm_build_reset(result);
    hm_put_tuple(result, 2);
    hm_put_term(result, reason);
    put_stack(result, module, function, list);
    free((void *)(uintptr_t)reason.bytes);
    return MFA_ERROR;
}

/* Every module has it, so it stands in no table. */
static enum mfa_outcome tell_module_info(struct hm_node *node, hm_term module, hm_term function, hm_term list,
                                         long arity, const hm_term arguments[], hm_build *result) {
    enum mfa_outcome outcome = module_info(node, module, arity, arguments, result);
    if (hm_build_error(result) != HM_OK)
        return fail(result, "system_limit", module, function, list);
    return outcome == MFA_ERROR ? add_stack(result, module, function, list) : outcome;
}

enum mfa_outcome mfa_apply(hm_process *self, hm_term module, hm_term function, hm_term list, hm_build *result,
                           const struct mfa_then *then) {
    struct arguments arguments = {0};
    struct fun fun;
    long arity;
    otp_of(self->node)->counters.functions++;
    for (bool is_closed = then && then->has_closed_arguments;; is_closed = false) {
        if (!read_arguments(list, is_closed, &arity, &arguments) || hm_term_type(module) != HM_TYPE_ATOM ||
            hm_term_type(function) != HM_TYPE_ATOM)
            return fail(result, "badarg", module, function, list);
        if (arity < 2 || arity > 3 || !hm_is_atom(module, "erlang") || !hm_is_atom(function, "apply"))
            break;
        /* Each round goes into the list of arguments, so this ends. */
        if (arity == 3) {
            module = arguments.term[0];
            function = arguments.term[1];
            list = arguments.term[2];
        } else if (!view_fun(arguments.term[0].bytes, &fun)) {
            return fail(result, "badarg", module, function, list);
        } else if (!fun.external) {
            const struct otp_evaluator *evaluator =
                access_allows(self, term_at(fun.module), function) ? otp_of(self->node)->evaluator : NULL;
            return evaluator ? evaluator->apply_fun(self, arguments.term[0], arguments.term[1], result, then)
                             : fail_closure(result, &fun);
        } else {
            module = term_at(fun.module);
            function = term_at(fun.function);
            list = arguments.term[1];
        }
    }
    const struct mfa_entry *entry = mfa_find(self->node, module, function, arity);
    bool allowed = terminal_is_exempt(self, module, function, list) || access_allows(self, module, function);
    if (!entry && allowed && module_has_info(self->node, module, function, arity))
        return tell_module_info(self->node, module, function, list, arity, arguments.term, result);
    const struct otp_evaluator *evaluator = otp_of(self->node)->evaluator;
    bool undef = !allowed || !evaluator;
    if (!entry && !undef) {
        enum mfa_outcome outcome = evaluator->apply_function(self, module, function, list, result, then, &undef);
        if (!undef)
            return outcome;
    }
    if (!entry)
        libraries_on_undef(self, module, list);
    if (!entry || !allowed)
        return fail(result, "undef", module, function, list);
    const struct mfa_row *row = mfa_entry_row(entry);
    struct mfa_call call = {self->node, self, row->arity, arguments.term, result, row->argument, entry, then,
                            self->node->trace ? otp_of(self->node)->trace->on_call(self, row, list) : 0};
    enum mfa_outcome outcome = row->handler(&call);
    if (outcome == MFA_LATER)
        return outcome;
    if (hm_build_error(result) != HM_OK) {
        mfa_blame_result(self->node, row, result);
        return add_stack(result, module, function, list);
    }
    if (call.traced)
        otp_of(self->node)->trace->on_outcome(self, call.traced, row, outcome, hm_build_term(result));
    return outcome == MFA_ERROR ? add_stack(result, module, function, list) : outcome;
}

enum hm_verdict mfa_run(hm_process *self, const hm_term mfa[3], const struct mfa_then *then) {
    hm_build *result = hm_build_new();
    enum mfa_outcome outcome = MFA_ERROR;
    if (result)
        outcome = mfa_apply(self, mfa[0], mfa[1], mfa[2], result, then);
    enum hm_verdict verdict = HM_CONTINUE;
    if (outcome != MFA_LATER)
        verdict = then->done(self, then->arg, outcome, result);
    hm_build_free(result);
    return verdict;
}
