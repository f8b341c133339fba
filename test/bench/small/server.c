/* The server of small_messages.erl. It counts its casts. */
#include <hermod/server.h>

static int64_t casts;

static enum hm_verdict small_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term name, argument;
    if (!hm_match(request, "{~t, ~t}", &name, &argument))
        return HM_UNKNOWN;
    return hm_is_atom(name, "ignore") ? hm_reply(self, from, "ok") : hm_reply(self, from, "~i", casts);
}

static enum hm_verdict small_cast(hm_process *self, hm_term message) {
    (void)self, (void)message;
    casts++;
    return HM_CONTINUE;
}

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class server = {.module = "bench", .call = small_call, .cast = small_cast};
    (void)argument;
    return hm_server_start(node, &server, &(struct hm_start){.name = "bench"}, NULL, NULL);
}
