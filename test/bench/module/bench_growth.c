/*
 * Measures how the cost of an operation grows. The node does something N times while N of the same kind are pending, and returns the CPU nanoseconds per
 * operation. bench_load asks for two values of N. A cost that grows with N points to a search where a lookup would do.
 *
 *     gen_server:call({growth, Node}, {timers, 100000, none}) -> {ok, 130.5}
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <hermod/function.h>
#include <hermod/pg.h>
#include <hermod/pubsub.h>
#include <hermod/rpc.h>

static hm_from *asker, **guests;
static hm_pending **held;
static int64_t wanted, arrived, done_count;
static double begun;

enum { MESSAGES = 2000, PATIENCE_MS = 600000 };

static double cpu_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

static enum hm_verdict answer(hm_process *self, double nanoseconds, int64_t count) {
    hm_reply(self, asker, "{ok, ~f}", nanoseconds / (double)count);
    hm_from_free(asker);
    asker = NULL;
    return HM_CONTINUE;
}

/* ---- cancelling timers, the oldest first ---- */

static enum hm_verdict timers(hm_process *self) {
    uint64_t *numbers = calloc((size_t)wanted, sizeof *numbers);
    hm_build *build = hm_build_new();
    hm_put_atom(build, "late");
    for (int64_t i = 0; i < wanted; i++)
        hm_send_after(self, PATIENCE_MS, hm_build_term(build), &numbers[i]);
    begun = cpu_ns();
    for (int64_t i = 0; i < wanted; i++)
        hm_cancel_timer(self, numbers[i]);
    double taken = cpu_ns() - begun;
    hm_build_free(build);
    free(numbers);
    return answer(self, taken, wanted);
}

/* ---- making and ending jobs, monitors, links, aliases and subscriptions, the oldest first ---- */

struct thing {
    hm_pid pid;
    hm_ref monitor, alias, group_monitor;
};

static const struct hm_server_class member = {.module = "growth_member"};

static void job_run(void *arg) {
    (void)arg;
}

static enum hm_verdict job_done(hm_process *self, void *arg) {
    (void)self, (void)arg;
    return HM_CONTINUE;
}

static enum hm_verdict on_heard(hm_process *self, void *arg, hm_term topic, hm_term message) {
    (void)self, (void)arg, (void)topic, (void)message;
    return HM_CONTINUE;
}

static void thing_make(hm_process *self, struct thing *thing, hm_term name) {
    hm_work(self, job_run, job_done, thing);
    hm_work_in_order(self, job_run, job_done, thing);
    hm_monitor(self, hm_to_pid(thing->pid), &thing->monitor);
    hm_link(self, thing->pid);
    hm_alias(self, &thing->alias);
    hm_pg_monitor(self, NULL, name, &thing->group_monitor);
    hm_pubsub_subscribe(self, &(struct hm_pubsub_subscription){.topic = name, .heard = on_heard});
}

static void thing_end(hm_process *self, struct thing *thing, hm_term name) {
    unsigned char room[HM_ATOM_ROOM];
    hm_work_cancel(self, thing);
    hm_demonitor(self, &thing->monitor);
    hm_unlink(self, thing->pid);
    hm_unalias(self, &thing->alias);
    hm_pg_demonitor(self, NULL, &thing->group_monitor);
    hm_pubsub_unsubscribe(self, name);
    hm_exit(self, thing->pid, hm_atom_in(room, "kill"));
}

static enum hm_verdict things(hm_process *self) {
    struct thing *all = calloc((size_t)wanted, sizeof *all);
    hm_build *name = hm_build_new();
    for (int64_t i = 0; i < wanted; i++)
        hm_server_start(hm_node_of(self), &member, NULL, NULL, &all[i].pid);
    begun = cpu_ns();
    for (int64_t i = 0; i < 2 * wanted; i++) {
        hm_build_reset(name);
        hm_put_int64(name, i % wanted);
        (i < wanted ? thing_make : thing_end)(self, &all[i % wanted], hm_build_term(name));
    }
    double taken = cpu_ns() - begun;
    hm_build_free(name);
    free(all);
    return answer(self, taken, wanted);
}

/* ---- answering pending calls ---- */

static enum hm_verdict office_call(hm_process *self, hm_term question, const hm_from *from) {
    (void)question;
    guests[arrived++] = hm_from_keep(from);
    if (arrived < wanted)
        return HM_CONTINUE;
    begun = cpu_ns();
    for (int64_t i = 0; i < arrived; i++) {
        hm_reply(self, guests[i], "yes");
        hm_from_free(guests[i]);
    }
    free(guests);
    return HM_CONTINUE;
}

static enum hm_verdict on_answer(hm_process *self, void *arg, int error, hm_term reply) {
    (void)arg;
    (void)error;
    (void)reply;
    return ++done_count < wanted ? HM_CONTINUE : answer(self, cpu_ns() - begun, wanted);
}

static enum hm_verdict calls(hm_process *self, hm_term request) {
    guests = calloc((size_t)wanted, sizeof *guests);
    for (int64_t i = 0; i < wanted; i++)
        hm_call(self, hm_to_name("growth_office", NULL), request, PATIENCE_MS, on_answer, NULL);
    return HM_CONTINUE;
}

/* ---- plain messages while many functions are called ---- */

static enum hm_outcome hold(struct hm_function_call *call) {
    held[arrived++] = hm_function_later(call, NULL, NULL);
    if (arrived == wanted)
        hm_castf(call->self, hm_to_name("growth", NULL), "held");
    return HM_LATER;
}

static enum hm_verdict on_result(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    (void)self;
    (void)arg;
    (void)result;
    return HM_CONTINUE;
}

static enum hm_verdict functions(hm_process *self) {
    hm_build *none = hm_build_new();
    hm_put_nil(none);
    held = calloc((size_t)wanted, sizeof *held);
    for (int64_t i = 0; i < wanted; i++) {
        struct hm_rpc call = HM_RPC(NULL, "growth", "hold", hm_build_term(none), PATIENCE_MS);
        hm_rpc_call(self, &call, on_result, NULL);
    }
    hm_build_free(none);
    return HM_CONTINUE;
}

/* The process sends to itself, so that all messages queue up in its mailbox. */
static enum hm_verdict send_plain_messages(hm_process *self) {
    done_count = 0;
    begun = cpu_ns();
    for (int i = 0; i < MESSAGES; i++)
        hm_sendf(self, hm_to_pid(hm_self(self)), "plain");
    return HM_CONTINUE;
}

static enum hm_verdict plain_message(hm_process *self) {
    if (++done_count < MESSAGES)
        return HM_CONTINUE;
    double taken = cpu_ns() - begun;
    for (int64_t i = 0; i < arrived; i++)
        hm_finish(held[i], HM_VALUE, (hm_term){0});
    free(held);
    return answer(self, taken, MESSAGES);
}

/* ---- process groups ---- */

/* The members of one group exit, the oldest first. */
static enum hm_verdict members(hm_process *self) {
    hm_node *node = hm_node_of(self);
    hm_pid *pids = calloc((size_t)wanted, sizeof *pids);
    hm_build *term = hm_build_new();
    hm_put_atom(term, "kill");
    for (int64_t i = 0; i < wanted; i++) {
        hm_server_start(node, &member, &(struct hm_start){0}, NULL, &pids[i]);
        hm_pg_join(node, NULL, hm_build_term(term), pids[i]);
    }
    begun = cpu_ns();
    for (int64_t i = 0; i < wanted; i++)
        hm_exit(self, pids[i], hm_build_term(term));
    hm_build_free(term);
    free(pids);
    return hm_castf(self, hm_to_pid(hm_self(self)), "ending"), HM_CONTINUE;
}

static enum hm_verdict ending(hm_process *self) {
    hm_build *term = hm_build_new();
    hm_put_atom(term, "kill");
    size_t left = hm_pg_count(hm_node_of(self), NULL, hm_build_term(term), HM_PG_ALL);
    hm_build_free(term);
    if (left == 0)
        return answer(self, cpu_ns() - begun, wanted);
    hm_castf(self, hm_to_pid(hm_self(self)), "ending");
    return HM_CONTINUE;
}

/* One process leaves its groups, the oldest first. */
static enum hm_verdict groups(hm_process *self) {
    hm_node *node = hm_node_of(self);
    hm_build *term = hm_build_new();
    for (int round = 0; round < 2; round++) {
        begun = cpu_ns();
        for (int64_t i = 0; i < wanted; i++) {
            hm_build_reset(term);
            hm_put_int64(term, i);
            if (round == 0)
                hm_pg_join(node, NULL, hm_build_term(term), hm_self(self));
            else
                hm_pg_leave(node, NULL, hm_build_term(term), hm_self(self));
        }
    }
    double taken = cpu_ns() - begun;
    hm_build_free(term);
    return answer(self, taken, wanted);
}

/* ---- large messages to another node, each from a separate process ---- */

static enum hm_verdict pass_on(hm_process *self, hm_term message) {
    hm_term to, payload;
    hm_pid pid;
    if (!hm_match(message, "{~t, ~t}", &to, &payload) || !hm_get_pid(hm_node_of(self), to, &pid))
        return HM_UNKNOWN;
    if (arrived++ == 0)
        begun = cpu_ns();
    hm_send(self, hm_to_pid(pid), message);
    if (arrived == wanted)
        hm_castf(self, hm_to_name("growth", NULL), "sent");
    return hm_stop(self, "normal");
}

static const struct hm_server_class sender = {.module = "growth_sender", .info = pass_on};

static enum hm_verdict large(hm_process *self, hm_term message) {
    hm_pid *pids = calloc((size_t)wanted, sizeof *pids);
    for (int64_t i = 0; i < wanted; i++)
        hm_server_start(hm_node_of(self), &sender, &(struct hm_start){0}, NULL, &pids[i]);
    hm_send_many(self, pids, (size_t)wanted, message);
    free(pids);
    return HM_CONTINUE;
}

/* ---- the server ---- */

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term what, message;
    if (asker || !hm_match(request, "{~t, ~i, ~t}", &what, &wanted, &message) || wanted < 1)
        return HM_UNKNOWN;
    asker = hm_from_keep(from);
    arrived = done_count = 0;
    if (hm_is_atom(what, "timers"))
        return timers(self);
    if (hm_is_atom(what, "things"))
        return things(self);
    if (hm_is_atom(what, "calls"))
        return calls(self, what);
    if (hm_is_atom(what, "functions"))
        return functions(self);
    if (hm_is_atom(what, "members"))
        return members(self);
    if (hm_is_atom(what, "groups"))
        return groups(self);
    return large(self, message);
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    if (hm_is_atom(message, "held"))
        return send_plain_messages(self);
    if (hm_is_atom(message, "ending"))
        return ending(self);
    if (hm_is_atom(message, "sent"))
        return answer(self, cpu_ns() - begun, wanted);
    return HM_UNKNOWN;
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    return hm_is_atom(message, "plain") ? plain_message(self) : HM_UNKNOWN;
}

static const struct hm_server_class office = {.module = "growth_office", .call = office_call};
static const struct hm_server_class growth = {.module = "growth", .call = on_call, .cast = on_cast, .info = on_info};
static const struct hm_function FUNCTIONS[] = {{.module = "growth", .function = "hold", .arity = 0, .handler = hold}};

int hermod_load(hm_node *node, const char *argument) {
    (void)argument;
    int error = hm_export(node, FUNCTIONS, 1);
    if (!error)
        error = hm_server_start(node, &office, &(struct hm_start){.name = "growth_office"}, NULL, NULL);
    return error ? error : hm_server_start(node, &growth, &(struct hm_start){.name = "growth"}, NULL, NULL);
}
