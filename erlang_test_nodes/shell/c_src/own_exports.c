/* A program that exports functions which the remote shell has too (shell_SUITE). */
#include <hermod/function.h>
#include <hermod/hermod.h>

static enum hm_outcome answer_own(struct hm_function_call *call) {
    hm_put_atom(call->result, "own");
    return HM_VALUE;
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_function FUNCTIONS[] = {
        {"sys", "suspend", 1, answer_own, NULL, false},           {"Elixir.Logger", "configure", 1, answer_own, NULL, false},
        {"Elixir.Logger", "level", 0, answer_own, NULL, false},   {"erlang", "list_to_pid", 1, answer_own, NULL, false},
        {"Elixir.System", "version", 0, answer_own, NULL, false}, {"dbg", "do_relay", 2, answer_own, NULL, false},
        {"iex", "start", 0, answer_own, NULL, false},             {"program", "function", 0, answer_own, NULL, false},
    };
    (void)argument;
    return hm_export(node, FUNCTIONS, sizeof FUNCTIONS / sizeof *FUNCTIONS);
}
