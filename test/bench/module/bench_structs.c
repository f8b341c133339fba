/*
 * Sends a term that it has ready. bench_structs_server.erl is the same on a BEAM; keep the two alike.
 *
 *     call {keep, Term}      ok
 *     call get               Term
 *     call {stream, Count}   ok, after the caller has been sent {Count, Term} down to {1, Term}
 */
#include <hermod/server.h>

static enum hm_verdict structs_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_build *kept = hm_data(self);
    hm_term term;
    int64_t count;
    if (hm_match(request, "{keep, ~t}", &term)) {
        hm_build_free(kept);
        kept = hm_build_new();
        hm_set_data(self, kept);
        if (!kept)
            return hm_reply(self, from, "{error, enomem}");
        hm_put_format(kept, "~t", term);
        return hm_reply(self, from, "ok");
    }
    if (kept && hm_is_atom(request, "get"))
        return hm_reply(self, from, "~t", hm_build_term(kept));
    if (kept && hm_match(request, "{stream, ~i}", &count)) {
        for (; count > 0; count--)
            hm_sendf(self, hm_to_pid(hm_from_pid(from)), "{~i, ~t}", count, hm_build_term(kept));
        return hm_reply(self, from, "ok");
    }
    return HM_UNKNOWN;
}

static void structs_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    hm_build_free(hm_data(self));
}

int hermod_load(hm_node *node, const char *argument);
int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class class = {.module = "bench_structs", .call = structs_call, .terminate = structs_terminate};
    (void)argument;
    return hm_server_start(node, &class, &(struct hm_start){.name = "bench_structs"}, NULL, NULL);
}
