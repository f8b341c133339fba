/*
 * Since Elixir 1.20, IEx.pry asks every visible node for its shell, and crashes if one call fails (lib/iex/lib/iex/broker.ex).
 * otp/functions/access therefore needs no allow rule for this function.
 */
#include "otp/bifs/bifs.h"

static enum mfa_outcome bif_iex_shell(struct mfa_call *call) {
    hm_put_atom(call->result, "nil");
    return MFA_VALUE;
}

int bif_iex_export(struct hm_node *node) {
    static const struct mfa_row ROWS[] = {
        {"Elixir.IEx.Broker", "shell", 0, bif_iex_shell, NULL},
    };
    return mfa_export(node, ROWS, sizeof ROWS / sizeof *ROWS);
}
