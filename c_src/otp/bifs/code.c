/*
 * Reports which modules exist (otp/functions/module): code:ensure_loaded/1 and related functions, and erlang:function_exported/3.
 */
#include "etf/view.h"
#include "otp/bifs/bifs.h"
#include "otp/functions/module.h"
#include "otp/functions/terminal.h"

static enum mfa_outcome bif_ensure_loaded(struct mfa_call *call) {
    struct module wanted;
    hm_term module = call->arguments[0];
    if (hm_term_type(module) != HM_TYPE_ATOM)
        return mfa_error(call, "function_clause");
    if (module_find(call->node, &wanted, module))
        hm_put_format(call->result, "{module, ~t}", module);
    else if (!terminal_ensure_loaded(call->self, module, call->result))
        hm_put_format(call->result, "{error, nofile}");
    return MFA_VALUE;
}

/* On a BEAM, code:which/1 returns `preloaded' for modules that are built into the VM and have no file. */
static enum mfa_outcome bif_which(struct mfa_call *call) {
    struct module wanted;
    hm_put_atom(call->result, module_find(call->node, &wanted, call->arguments[0]) ? "preloaded" : "non_existing");
    return MFA_VALUE;
}

static enum mfa_outcome bif_is_loaded(struct mfa_call *call) {
    struct module wanted;
    if (module_find(call->node, &wanted, call->arguments[0]))
        hm_put_format(call->result, "{file, preloaded}");
    else
        hm_put_bool(call->result, false);
    return MFA_VALUE;
}

static enum mfa_outcome bif_module_loaded(struct mfa_call *call) {
    struct module wanted;
    if (hm_term_type(call->arguments[0]) != HM_TYPE_ATOM)
        return mfa_badarg(call);
    hm_put_bool(call->result, module_find(call->node, &wanted, call->arguments[0]));
    return MFA_VALUE;
}

static enum mfa_outcome bif_function_exported(struct mfa_call *call) {
    hm_term module = call->arguments[0], function = call->arguments[1];
    int64_t arity;
    if (hm_term_type(module) != HM_TYPE_ATOM || hm_term_type(function) != HM_TYPE_ATOM ||
        !hm_get_int64(call->arguments[2], &arity) || arity < 0)
        return mfa_badarg(call);
    bool exported = arity <= MFA_ARGUMENTS && (mfa_find(call->node, module, function, (long)arity) ||
                                               module_has_info(call->node, module, function, (long)arity));
    hm_put_bool(call->result, exported);
    return MFA_VALUE;
}

int bif_code_export(struct hm_node *node) {
    static const struct mfa_row ROWS[] = {
        {"code", "ensure_loaded", 1, bif_ensure_loaded, NULL},
        {"code", "is_loaded", 1, bif_is_loaded, NULL},
        {"code", "which", 1, bif_which, NULL},
        {"erlang", "function_exported", 3, bif_function_exported, NULL},
        {"erlang", "module_loaded", 1, bif_module_loaded, NULL},
    };
    return mfa_export(node, ROWS, sizeof ROWS / sizeof *ROWS);
}
