/* A GenServer in C that interacts with processes of the VM. */
#include <stdio.h>
#include <stdlib.h>

#include "servers.h"

struct state {
    int64_t value;
    hm_pid subscriber;
};

static int init(hm_process *self, void *argument) {
    (void)argument;
    struct state *state = calloc(1, sizeof *state);
    if (!state)
        return HM_ENOMEM;
    hm_set_data(self, state);
    return 0;
}

/* C calls Elixir: this server replies with the answer that it got from MyApp.Cache. */
static enum hm_verdict answered(hm_process *self, void *from, int error, hm_term reply) {
    if (self && error)
        hm_reply(self, from, "{error, ~s}", hm_strerror(error));
    else if (self)
        hm_reply_term(self, from, reply);
    hm_from_free(from);
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    struct state *state = hm_data(self);
    int64_t step;
    hm_term question;
    if (hm_match(request, "{add, ~i}", &step)) {
        state->value += step;
        if (state->subscriber.node)
            hm_sendf(self, hm_to_pid(state->subscriber), "{counter, ~i}", state->value);
        return hm_reply(self, from, "{ok, ~i}", state->value);
    }
    if (hm_is_atom(request, "subscribe")) {
        state->subscriber = hm_from_pid(from);
        hm_monitor(self, hm_to_pid(state->subscriber), NULL);
        return hm_reply(self, from, "ok");
    }
    if (hm_match(request, "{ask, ~t}", &question)) {
        hm_call(self, hm_to_name("Elixir.MyApp.Cache", hm_from_pid(from).node), question, 2000, answered, hm_from_keep(from));
        return HM_CONTINUE;
    }
    if (hm_is_atom(request, "hang"))
        for (volatile long i = 0;; i++) {
        }
    if (hm_is_atom(request, "stop"))
        return hm_stop(self, "enough");
    return HM_UNKNOWN;
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    hm_term to, what;
    hm_pid pid;
    if (!hm_match(message, "{back, ~t, ~t}", &to, &what) || !hm_get_pid(hm_node_of(self), to, &pid))
        return HM_UNKNOWN;
    hm_send(self, hm_to_pid(pid), what);
    return HM_CONTINUE;
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    struct state *state = hm_data(self);
    if (!hm_match(message, "{'DOWN', _, process, _, _}"))
        return HM_UNKNOWN;
    fprintf(stderr, "the subscriber is gone\n");
    state->subscriber = HM_NO_PID;
    return HM_CONTINUE;
}

static void terminate(hm_process *self, hm_term reason) {
    (void)reason;
    free(hm_data(self));
}

static void put_state(hm_process *self, hm_build *state) {
    const struct state *counter_state = hm_data(self);
    hm_put_format(state, "#{value => ~i}", counter_state->value);
}

const struct hm_server_class counter = {
    .module = "counter", .init = init, .call = on_call, .cast = on_cast, .info = on_info, .terminate = terminate, .state = put_state};
