/*
 * The C servers of delivery_oracle_SUITE. oracle_twin.erl has the same servers in Erlang, and lists their requests.
 * They ignore the result of a send, because the suite notices the missing message.
 */
#include <stdlib.h>
#include <time.h>

#include <hermod/client.h>
#include <hermod/pg.h>

enum { COPIES_PER_CALL = 100, CALL_MS = 60000 };

/* A batch that was cast, and is not completely sent. */
struct order {
    hm_term batch;
    struct order *next;
};

struct server {
    hm_pid receiver;
    uint32_t work_us;
    size_t binary_bytes; /* of a neighbour's messages */
    hm_client *client;
    uint64_t to_receive; /* batches that the client still waits for */

    /* The batch that is being sent, and the position in it. */
    hm_from *caller;
    hm_term batch, message;
    struct hm_list entries, pids;
    hm_term pid;
    bool has_copy, asks_for_room;
    int error; /* of the client */

    struct order *orders; /* the first is being sent */
    bool makes_calls;
    unsigned permitted; /* copies that may go before the next call */
};

static const struct hm_server_class server_class;

/* ---- batches ---- */

static void batch_advance(struct server *server) {
    hm_term entry, pids;
    server->has_copy = (server->has_copy && hm_list_next(&server->pids, &server->pid)) ||
                       (hm_list_next(&server->entries, &entry) && hm_match(entry, "{~t, ~t}", &pids, &server->message) &&
                        hm_list_begin(pids, &server->pids) && hm_list_next(&server->pids, &server->pid));
}

static void batch_free(struct server *server) {
    hm_from_free(server->caller);
    hm_term_free(server->batch);
    server->caller = NULL;
    server->batch = (hm_term){0};
}

static enum hm_verdict batch_finish(hm_process *self, void *arg) {
    struct server *server = arg;
    if (self && server->error)
        hm_reply(self, server->caller, "{error, ~s}", hm_strerror(server->error));
    else if (self)
        hm_reply(self, server->caller, "ok");
    batch_free(server);
    return HM_CONTINUE;
}

static enum hm_verdict batch_send(hm_process *self, void *arg) {
    struct server *server = arg;
    for (hm_pid to; server->has_copy; batch_advance(server)) {
        if (!hm_get_pid(hm_node_of(self), server->pid, &to))
            return hm_stop(self, "badarg");
        if (server->asks_for_room && !hm_has_room(self, to.node))
            return hm_when_room(self, to.node, batch_send, server) == HM_OK ? HM_CONTINUE : hm_stop(self, "no_memory");
        hm_send(self, hm_to_pid(to), server->message);
    }
    return batch_finish(self, server);
}

/* A message whose send has timed out was not sent, so repeating it must not duplicate it. */
static void batch_send_by_client(void *arg) {
    struct server *server = arg;
    for (; server->has_copy && !server->error; batch_advance(server)) {
        do
            server->error = hm_client_send_term(server->client, server->pid, server->message);
        while (server->error == HM_ETIMEOUT && hm_work_is_wanted());
    }
}

static enum hm_verdict batch_start(hm_process *self, hm_term batch, const hm_from *from) {
    struct server *server = hm_data(self);
    server->caller = hm_from_keep(from);
    if (!server->caller || hm_term_copy(batch, &server->batch) != HM_OK || !hm_list_begin(server->batch, &server->entries))
        return hm_stop(self, "badarg");
    batch_advance(server);
    if (!server->client)
        return batch_send(self, server);
    return hm_work_in_order(self, batch_send_by_client, batch_finish, server) == HM_OK ? HM_CONTINUE : hm_stop(self, "no_thread");
}

static void batches_receive(void *arg) {
    struct server *server = arg;
    while (server->to_receive && hm_work_is_wanted()) {
        if (hm_client_receive(server->client, 100, &server->batch) == HM_OK && hm_list_begin(server->batch, &server->entries)) {
            server->to_receive--;
            batch_advance(server);
            batch_send_by_client(server);
        }
        batch_free(server);
    }
}

static enum hm_verdict batches_received(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

/* ---- orders, which continue during a stop ---- */

static enum hm_verdict orders_send(hm_process *self, void *arg);

static void order_begin(struct server *server) {
    if (server->orders && hm_list_begin(server->orders->batch, &server->entries))
        batch_advance(server);
}

static void order_remove(struct server *server) {
    struct order *order = server->orders;
    server->orders = order->next;
    hm_term_free(order->batch);
    free(order);
}

static enum hm_verdict orders_permit(hm_process *self, void *arg, int error, hm_term reply) {
    struct server *server = arg;
    (void)reply;
    server->permitted = COPIES_PER_CALL;
    return error ? hm_stop(self, "no_reply") : orders_send(self, server);
}

static enum hm_verdict orders_send(hm_process *self, void *arg) {
    struct server *server = arg;
    for (hm_pid to; server->has_copy;) {
        if (!hm_get_pid(hm_node_of(self), server->pid, &to))
            return hm_stop(self, "badarg");
        if (server->makes_calls && !server->permitted) {
            int error = hm_callf(self, hm_to_name("net_kernel", to.node), CALL_MS, orders_permit, server, "{is_auth, oracle}");
            return error ? hm_stop(self, "no_memory") : HM_CONTINUE;
        }
        if (server->makes_calls)
            server->permitted--;
        else if (!hm_has_room(self, to.node))
            return hm_when_room(self, to.node, orders_send, server) == HM_OK ? HM_CONTINUE : hm_stop(self, "no_memory");
        hm_send(self, hm_to_pid(to), server->message);
        batch_advance(server);
        if (!server->has_copy) {
            order_remove(server);
            order_begin(server);
        }
    }
    return HM_CONTINUE;
}

static enum hm_verdict order_add(hm_process *self, hm_term batch) {
    struct server *server = hm_data(self);
    struct order **last = &server->orders;
    while (*last)
        last = &(*last)->next;
    *last = calloc(1, sizeof **last);
    if (!*last || hm_term_copy(batch, &(*last)->batch) != HM_OK)
        return hm_stop(self, "no_memory");
    if (server->has_copy)
        return HM_CONTINUE;
    order_begin(server);
    return orders_send(self, server);
}

/* ---- neighbours ---- */

static enum hm_verdict neighbour_send(hm_process *self, void *arg) {
    const struct server *server = arg;
    char *zeros = calloc(1, server->binary_bytes);
    if (!zeros)
        abort();
    hm_sendf(self, hm_to_pid(server->receiver), "~b", zeros, server->binary_bytes);
    free(zeros);
    return HM_CONTINUE;
}

static enum hm_verdict neighbour_stream(hm_process *self, void *arg) {
    struct server *server = arg;
    while (hm_has_room(self, server->receiver.node))
        neighbour_send(self, server);
    return hm_when_room(self, server->receiver.node, neighbour_stream, server) == HM_OK ? HM_CONTINUE : hm_stop(self, "no_memory");
}

static enum hm_verdict neighbour_start(hm_process *self, hm_peer_ready *send, hm_term pid, size_t size) {
    struct server *server = hm_data(self);
    server->binary_bytes = size;
    return hm_get_pid(hm_node_of(self), pid, &server->receiver) ? send(self, server) : hm_stop(self, "badarg");
}

/* ---- the server ---- */

static int server_take_role(hm_process *self, struct server *server, hm_term role) {
    char peer[HM_ATOM_BYTES];
    hm_term term;
    size_t size;
    bool is_lazy;
    if (hm_match(role, "{finishing, ~t}", &term)) {
        hm_finish_at_stop(self, true);
        role = term;
    }
    if (hm_match(role, "{exporter, ~B}", &server->makes_calls))
        return HM_OK;
    if (hm_match(role, "{forwarder, ~p, ~u}", &term, &server->work_us))
        return hm_get_pid(hm_node_of(self), term, &server->receiver) ? HM_OK : HM_EINVAL;
    if (hm_match(role, "{client, ~t, ~B}", &term, &is_lazy) && hm_get_text(term, peer, sizeof peer, &size))
        return (is_lazy ? hm_client_open_lazy : hm_client_open)(peer, NULL, &server->client);
    return hm_match(role, "{sender, ~B}", &server->asks_for_room) ? HM_OK : HM_EINVAL;
}

static int server_init(hm_process *self, void *role) {
    struct server *server = calloc(1, sizeof *server);
    if (!server)
        return HM_ENOMEM;
    int error = role ? server_take_role(self, server, *(hm_term *)role) : HM_OK;
    if (error)
        free(server);
    else
        hm_set_data(self, server);
    return error;
}

static enum hm_verdict server_ignore_reply(hm_process *self, void *arg, int error, hm_term reply) {
    (void)self, (void)arg, (void)error, (void)reply;
    return HM_CONTINUE;
}

static enum hm_verdict server_call(hm_process *self, hm_term request, const hm_from *from) {
    struct server *server = hm_data(self);
    hm_term term;
    if (hm_match(request, "{pass_on, ~u}", &server->to_receive)) {
        if (hm_work_in_order(self, batches_receive, batches_received, server) != HM_OK)
            return hm_stop(self, "no_thread");
        return hm_reply(self, from, "{ok, ~p}", hm_client_self(server->client));
    }
    if (hm_match(request, "{send, ~t}", &term))
        return batch_start(self, term, from);
    if (hm_match(request, "{start, ~t}", &term)) {
        hm_pid pid;
        int error = hm_server_start(hm_node_of(self), &server_class, NULL, &term, &pid);
        return error ? hm_reply(self, from, "{error, ~s}", hm_strerror(error)) : hm_reply(self, from, "{ok, ~p}", pid);
    }
    if (!hm_is_atom(request, "call_back"))
        return HM_UNKNOWN;
    int error = hm_callf(self, hm_to_name("net_kernel", hm_from_pid(from).node), -1, server_ignore_reply, NULL, "{is_auth, oracle}");
    return hm_reply(self, from, "~a", error ? "error" : "ok");
}

static int64_t clock_now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* It spins, because thousands of short sleeps take many times longer on a busy machine. */
static void server_work(uint32_t us) {
    for (int64_t end = clock_now_us() + us; clock_now_us() < end;)
        continue;
}

static enum hm_verdict server_cast(hm_process *self, hm_term request) {
    const struct server *server = hm_data(self);
    hm_term group, message, batch, pid;
    uint32_t size;
    if (hm_match(request, "{fetch, ~p, ~u}", &pid, &size))
        return neighbour_start(self, neighbour_send, pid, size);
    if (hm_match(request, "{stream, ~p, ~u}", &pid, &size))
        return neighbour_start(self, neighbour_stream, pid, size);
    if (hm_match(request, "{export, ~t}", &batch))
        return order_add(self, batch);
    if (hm_match(request, "{pg_send, ~t, ~t}", &group, &message)) {
        hm_pg_send(self, NULL, group, HM_PG_ALL, message);
        return HM_CONTINUE;
    }
    if (!hm_match(request, "{forward, ~t}", &message))
        return HM_UNKNOWN;
    server_work(server->work_us);
    hm_send(self, hm_to_pid(server->receiver), message);
    return HM_CONTINUE;
}

static void server_terminate(hm_process *self, hm_term reason) {
    struct server *server = hm_data(self);
    (void)reason;
    hm_client_close(server->client);
    batch_free(server);
    while (server->orders)
        order_remove(server);
    free(server);
}

static const struct hm_server_class server_class = {
    .module = "oracle",
    .init = server_init,
    .call = server_call,
    .cast = server_cast,
    .terminate = server_terminate,
};

HM_API hm_load_function hermod_load;

int hermod_load(hm_node *node, const char *argument) {
    (void)argument;
    return hm_server_start(node, &server_class, &(struct hm_start){.name = "oracle"}, NULL, NULL);
}
