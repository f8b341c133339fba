/* The server `forwarder`. A call {Pids, Term} sends the term to each pid with a separate hm_send, and returns ok. */
#include <hermod/server.h>

static enum hm_verdict forwarder_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term pids, term, receiver;
    struct hm_list list;
    hm_pid pid;
    if (!hm_match(request, "{~t, ~t}", &pids, &term) || !hm_list_begin(pids, &list))
        return HM_UNKNOWN;
    while (hm_list_next(&list, &receiver))
        if (!hm_get_pid(hm_node_of(self), receiver, &pid) || hm_send(self, hm_to_pid(pid), term) != HM_OK)
            return hm_reply(self, from, "error");
    return hm_reply(self, from, "ok");
}

HM_API int hermod_load(hm_node *node, const char *argument);
int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class class = {.module = "forwarder", .call = forwarder_call};
    (void)argument;
    return hm_server_start(node, &class, &(struct hm_start){.name = "forwarder"}, NULL, NULL);
}
