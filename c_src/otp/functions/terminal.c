#include "otp/functions/terminal.h"

#include <string.h>

#include "otp/functions/access.h"
#include "otp/functions/module.h"
#include <hermod/function.h>

static bool terminal_is_shell(const hm_process *self, hm_term module) {
    return otp_of(self->node)->evaluator && (hm_is_atom(module, "shell") || hm_is_atom(module, "iex") || hm_is_atom(module, "Elixir.IEx"));
}

static bool terminal_may_call(const hm_process *self, const char *module) {
    return !self->on_behalf || hm_rpc_is_allowed(self->node, self->on_behalf, module);
}

static bool terminal_is_caller(const hm_process *self) {
    const struct otp *otp = otp_of(self->node);
    for (size_t i = 0; i < sizeof otp->terminals / sizeof *otp->terminals; i++)
        if (hm_pid_equal(otp->terminals[i], self->parent))
            return terminal_may_call(self, "erl_eval");
    return false;
}

static bool terminal_is_first_call(hm_process *self, hm_term function, hm_term arguments) {
    struct module own;
    hm_term shell;
    return hm_is_atom(function, "ensure_loaded") && hm_match(arguments, "[~t]", &shell) && terminal_is_shell(self, shell) &&
           !module_find(self->node, &own, shell);
}

bool terminal_is_exempt(hm_process *self, hm_term module, hm_term function, hm_term arguments) {
    if (!self->on_behalf || STAILQ_EMPTY(&otp_of(self->node)->rules) || !otp_of(self->node)->evaluator)
        return false;
    if (hm_is_atom(module, "code"))
        return terminal_is_first_call(self, function, arguments);
    if (hm_is_atom(module, "erlang"))
        return hm_is_atom(function, "system_info") && (hm_match(arguments, "[system_version]") || hm_match(arguments, "[otp_release]")) &&
               terminal_is_caller(self);

    bool is_question = (hm_is_atom(module, "net_kernel") && hm_is_atom(function, "get_net_ticktime")) ||
                       (hm_is_atom(module, "application") && hm_is_atom(function, "get_env"));
    /* Without the right to send anonymous functions, an entry point only prints a refusal. */
    bool is_entry = (terminal_is_shell(self, module) || hm_is_atom(module, "dbg")) && !hm_is_atom(function, "module_info");
    return (is_entry || (is_question && terminal_is_caller(self))) && !mfa_find(self->node, module, function, hm_list_length(arguments));
}

bool terminal_ensure_loaded(hm_process *self, hm_term module, hm_build *result) {
    struct otp *otp = otp_of(self->node);
    if (!terminal_is_shell(self, module))
        return false;
    bool may_ask = terminal_may_call(self, "erlang") && terminal_may_call(self, "net_kernel") && terminal_may_call(self, "application");
    if (!may_ask && !access_allows(self, ATOM_TERM("erl_eval"), ATOM_TERM("apply"))) {
        hm_put_format(result, "{error, ~a}", "Hermod forbids erl_eval, which a shell needs: see --allow-rpc and --deny-rpc");
        return true;
    }
    if (!may_ask) {
        memmove(otp->terminals + 1, otp->terminals, sizeof otp->terminals - sizeof *otp->terminals);
        otp->terminals[0] = self->parent;
    }
    hm_put_format(result, "{module, ~t}", module);
    return true;
}
