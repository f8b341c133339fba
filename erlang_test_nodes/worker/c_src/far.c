/* Native code that uses pids of other nodes, for worker_far_pids_SUITE and worker_name_SUITE. */
#include <hermod/native.h>
#include <hermod/rpc.h>
#include <pthread.h>
#include <stdlib.h>

HM_LIST(pids, pid)
HM_CALLBACK(chooser, pid, (int, number))

/* Sends {Number, Padding} for each number from first to last. */
HM_DEF(void, count, (pid, reader), (int, first), (int, last), (term, padding)) {
    for (int number = first; number <= last; number++)
        hm_sendf(hm_current_call()->self, hm_to_pid(reader), "{~i, ~t}", number, padding);
}

HM_DEF(void, tell_all, (pids, readers), (term, message)) {
    hm_send_many(hm_current_call()->self, readers.at, readers.count, message);
}

HM_DEF(void, tell_chosen, (chooser, choose), (term, message)) {
    hm_pid reader;
    if (chooser_call(choose, 1, &reader))
        hm_send(hm_current_call()->self, hm_to_pid(reader), message);
}

HM_DEF(void, tell_neighbour, (pid, reader)) {
    reader.id++;
    hm_sendf(hm_current_call()->self, hm_to_pid(reader), "guessed");
}

HM_DEF(void, tell_node, (string, name), (term, message)) {
    hm_process *self = hm_current_call()->self;
    hm_send(self, hm_to_name("far_observer", hm_node_find(hm_node_of(self), name)), message);
}

/* Looks the node up only in the first call. */
HM_DEF(void, tell_kept_node, (string, name), (term, message)) {
    static const hm_node_name *kept;
    hm_process *self = hm_current_call()->self;
    if (!kept)
        kept = hm_node_find(hm_node_of(self), name);
    hm_send(self, hm_to_name("far_observer", kept), message);
}

struct letter {
    hm_node *node;
    hm_pid reader;
    hm_term message;
};

static void *letter_post(void *arg) {
    const struct letter *letter = arg;
    hm_post(letter->node, hm_to_pid(letter->reader), letter->message);
    return NULL;
}

HM_DEF(void, post, (pid, reader), (term, message)) {
    struct letter letter = {hm_node_of(hm_current_call()->self), reader, message};
    pthread_t thread;
    if (pthread_create(&thread, NULL, letter_post, &letter) != 0)
        abort();
    pthread_join(thread, NULL);
}

/* ---- a server, which passes its messages and the answers that it gets on to an observer ---- */

static hm_pid observer;

static enum hm_verdict server_info(hm_process *self, hm_term message) {
    hm_sendf(self, hm_to_pid(observer), "{seen, ~t}", message);
    return HM_CONTINUE;
}

static enum hm_verdict server_answered(hm_process *self, void *arg, int error, hm_term reply) {
    (void)arg;
    (void)error;
    return server_info(self, reply);
}

static enum hm_verdict server_returned(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    (void)arg;
    if (result->error == HM_OK)
        return server_info(self, result->value);
    hm_sendf(self, hm_to_pid(observer), "{seen, failed}");
    return HM_CONTINUE;
}

static int server_ask_node(hm_process *self, const hm_node_name *node, hm_term arguments) {
    struct hm_rpc call = HM_RPC(node, "erlang", "node", arguments, -1);
    return hm_rpc_call(self, &call, server_returned, NULL);
}

static int server_act(hm_process *self, hm_term action, hm_pid pid, hm_term value) {
    static hm_ref monitor;
    if (hm_is_atom(action, "monitor"))
        return hm_monitor(self, hm_to_pid(pid), &monitor);
    if (hm_is_atom(action, "link"))
        return hm_link(self, pid);
    if (hm_is_atom(action, "unlink"))
        return hm_unlink(self, pid);
    if (hm_is_atom(action, "exit"))
        return hm_exit(self, pid, value);
    if (hm_is_atom(action, "call"))
        return hm_call(self, hm_to_pid(pid), value, -1, server_answered, NULL);
    if (hm_is_atom(action, "name"))
        return hm_send(self, hm_to_name("far_observer", pid.node), value);
    if (hm_is_atom(action, "rpc"))
        return server_ask_node(self, pid.node, value);
    if (hm_is_atom(action, "explicit_rpc"))
        return server_ask_node(self, hm_node_find(hm_node_of(self), "nobody@localhost"), value);
    if (hm_is_atom(action, "demonitor"))
        hm_demonitor(self, &monitor);
    if (hm_is_atom(action, "observe"))
        observer = pid;
    return HM_OK;
}

static enum hm_verdict server_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term action, target, value;
    hm_pid pid;
    if (hm_match(request, "{stop, ~t}", &value)) {
        hm_reply_term(self, from, value);
        return hm_stop(self, "shutdown");
    }
    if (!hm_match(request, "{~t, [~p], ~t}", &action, &target, &value) || !hm_get_pid(hm_node_of(self), target, &pid))
        return HM_UNKNOWN;
    return hm_reply(self, from, "{~i, ~p}", server_act(self, action, pid, value), hm_from_pid(from));
}

static const struct hm_server_class server = {.module = "far", .call = server_call, .info = server_info};

HM_NATIVE(HM_SERVER("far_server", server, .trap_exit = true))
