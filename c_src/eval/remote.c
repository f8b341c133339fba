#include "eval/remote.h"

#include <stddef.h>
#include <stdlib.h>

#include "dist/connection/channel.h"
#include "etf/ids.h"
#include "eval/limited.h"
#include "eval/pure.h"
#include "eval/survey.h"
#include "eval/terms.h"
#include "eval/travel.h"
#include "node/peers.h"
#include "otp/functions/rpc.h"

/* A process that waits for another node. The record is freed when the reply arrives or the process exits. */
struct asked {
    struct process_waiter waiter;
    uint64_t id;
    uint32_t number; /* its frame's number, for a call on the calling node */
    hm_ref monitor;  /* for a spawn with a monitor; otherwise its node is unset */
};

static void free_asked(struct process_waiter *waiter, hm_term reason) {
    (void)reason;
    free((char *)waiter - offsetof(struct asked, waiter));
}

static const struct waiter_class waiter_class = {.ended = free_asked};

static struct machine *take(hm_process *self, void *arg) {
    struct asked *asked = arg;
    uint64_t id = asked->id;
    process_unwait(&asked->waiter);
    free(asked);
    return evaluator_machine(self, id);
}

static value read(struct machine *m, hm_term term, value none) {
    return term.size ? terms_read(&m->heap, term) : none;
}

static value named(struct machine *m, const char *text) {
    return heap_atom(&m->heap, text, strlen(text));
}

/* ---- calls and processes that the code asks for ---- */

/* Returns the reason why a call has no outcome. */
static value failure(int error) {
    return error == HM_ETIMEOUT ? A(timeout) : error == HM_ENOCONNECTION ? A(noconnection) : A(system_limit);
}

/* Passes on {return, V}, {throw, V}, {exit, R}, {error, R, Stack}, {signal, R} or {failed, Why}. eval/library/erpc.erl turns that into the result or
 * exception of erpc. */
static enum hm_verdict on_outcome(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    struct machine *m = take(self, arg);
    if (!m)
        return HM_CONTINUE;
    static const enum atom KINDS[] = {
        [HM_RPC_RETURN] = ATOM_return, [HM_RPC_THROW] = ATOM_throw,   [HM_RPC_EXIT] = ATOM_exit,
        [HM_RPC_ERROR] = ATOM_error,   [HM_RPC_SIGNAL] = ATOM_signal, [HM_RPC_REFUSED] = ATOM_failed};
    value v = read(m, result->value, A(undefined));
    if (result->error != HM_OK && result->error != HM_EEXIT)
        v = heap_tuple_of(&m->heap, A(failed), failure(result->error));
    else if (result->kind == HM_RPC_ERROR)
        v = heap_tuple_of(&m->heap, A(error), v, read(m, result->stack, VALUE_NIL));
    else
        v = heap_tuple_of(&m->heap, ATOM_OF(KINDS[result->kind]), v);
    machine_value(m, v);
    evaluator_go_on(m);
    return HM_CONTINUE;
}

/* Passes on the pid, {Pid, Monitor}, or {failed, Why}. */
static enum hm_verdict on_spawned(hm_process *self, void *arg, int error, hm_pid pid, hm_term reason) {
    hm_ref monitor = ((struct asked *)arg)->monitor;
    struct machine *m = take(self, arg);
    uint8_t bytes[PID_BYTES_MAX], ref_bytes[REF_BYTES_MAX];
    if (!m)
        return HM_CONTINUE;
    value spawned = error == HM_OK ? heap_ext(&m->heap, (hm_term){bytes, pid_encode(pid, bytes)})
                                   : heap_tuple_of(&m->heap, A(failed), read(m, reason, A(noconnection)));
    if (error == HM_OK && monitor.node)
        spawned = heap_tuple_of(&m->heap, spawned, heap_ext(&m->heap, (hm_term){ref_bytes, ref_encode(&monitor, ref_bytes)}));
    machine_value(m, spawned);
    evaluator_go_on(m);
    return HM_CONTINUE;
}

static bool copy_atom(const struct machine *m, value atom, char text[HM_ATOM_BYTES + 1]) {
    if (!value_is_atom(atom))
        return false;
    struct bytes bytes = value_atom_text(&m->heap, atom);
    memcpy(text, bytes.at, bytes.size);
    text[bytes.size] = 0;
    return strlen(text) == bytes.size;
}

struct target {
    const hm_node_name *node;
    value module, function, arguments;
    uint32_t number; /* of a call on the calling node, else 0 */
    value (*travel)(void *arg, value fun); /* the callback for terms_write_funs */
};

static int start(struct machine *m, const struct target *target, const struct remote_call *how, hm_rpc_done *done) {
    char module[HM_ATOM_BYTES + 1], function[HM_ATOM_BYTES + 1];
    if (!copy_atom(m, target->module, module) || !copy_atom(m, target->function, function))
        return HM_EINVAL;
    struct asked *asked = malloc(sizeof *asked);
    hm_build *build = hm_build_new();
    int error = asked && build ? terms_write_funs(&m->heap, build, target->arguments, m->origin, target->travel, m) : HM_ENOMEM;
    if (error == HM_OK) {
        hm_term arguments = hm_build_term(build);
        *asked = (struct asked){.id = evaluator_id(m), .number = target->number};
        process_wait(m->self, &asked->waiter, &waiter_class);
        struct hm_spawn spawn = {
            .node = target->node, .module = module, .function = function, .arguments = arguments, .link = how->link, .monitor = how->monitor};
        struct hm_rpc rpc = HM_RPC(target->node, module, function, arguments, how->timeout_ms);
        error = how->spawn        ? hm_spawn(m->self, &spawn, on_spawned, asked, how->monitor ? &asked->monitor : NULL)
                : target->number ? rpc_call_bound(m->self, &rpc, done, asked)
                                 : hm_rpc_call(m->self, &rpc, done, asked);
        if (error)
            process_unwait(&asked->waiter);
    }
    hm_build_free(build);
    if (error == HM_OK)
        machine_pause(m);
    else
        free(asked);
    return error;
}

int remote_ask(struct machine *m, const value call[4], const struct remote_call *how) {
    char node[HM_ATOM_BYTES + 1];
    if (!evaluator_id(m) || !copy_atom(m, call[0], node) || !strchr(node, '@'))
        return HM_EINVAL;
    const struct target target = {
        .node = names_intern(m->self->node->names, node, strlen(node)), .module = call[1], .function = call[2], .arguments = call[3]};
    return target.node ? start(m, &target, how, on_outcome) : HM_ENOMEM;
}

/* ---- library functions on the calling node ---- */

/* Raises the remote function's failure, or the connection's, as if the function had been called here. */
static void raise(struct machine *m, const struct hm_rpc_result *result) {
    value v = read(m, result->value, A(system_limit));
    if (result->error != HM_EEXIT || result->kind == HM_RPC_REFUSED)
        unwind_raise(m, A(error),
                     heap_tuple_of(&m->heap, heap_atom(&m->heap, "erpc", 4), result->error == HM_EEXIT ? v : failure(result->error)), VALUE_NONE);
    else if (result->kind == HM_RPC_ERROR)
        unwind_raise_with(m, A(error), v, read(m, result->stack, VALUE_NIL));
    else if (result->kind == HM_RPC_THROW)
        unwind_raise(m, A(throw), v, VALUE_NONE);
    else
        unwind_raise(m, A(exit), result->kind == HM_RPC_EXIT ? v : heap_tuple_of(&m->heap, A(signal), v), VALUE_NONE);
}

/* If the remote process exits while one of its funs runs here, the fun's result is no longer needed. */
static bool drop_to(struct machine *m, uint32_t number) {
    for (size_t i = m->count; i-- > 0;)
        if (m->frames[i].kind == FRAME_ASKED && m->frames[i].n == number) {
            m->count = i + 1;
            return true;
        }
    return false;
}

/* Stops the code. It cannot catch an exceeded limit. */
static void end_over_limit(struct machine *m, const char *limit) {
    m->limit = limit;
    machine_pause(m);
}

static enum hm_verdict on_answer(hm_process *self, void *arg, const struct hm_rpc_result *result) {
    uint32_t number = ((struct asked *)arg)->number;
    struct machine *m = take(self, arg);
    if (!m || !drop_to(m, number))
        return HM_CONTINUE;
    m->steps = 0;
    const char *limit = limited_reached(result);
    if (limit)
        end_over_limit(m, limit);
    else if (result->error == HM_OK)
        machine_value(m, read(m, result->value, VALUE_NIL));
    else
        raise(m, result);
    evaluator_go_on(m);
    return HM_CONTINUE;
}

/* A disconnected node is asked too, so that the code gets the error for a lost connection. */
static bool has_library(const hm_process *self, const hm_node_name *node) {
    if (!node || node == self->node->name)
        return false;
    const struct peer *peer = peers_find(self->node, node);
    return !peer || !peer_is_up(peer) || channel_is_beam(peer_channel(peer));
}

/* Returns the node that sent the code. If that is not a BEAM, returns the node of the code's terminal, where it was typed. NULL if there is none. */
static const hm_node_name *calling_node(const hm_process *self) {
    return !self                                   ? NULL
           : has_library(self, self->on_behalf)    ? self->on_behalf
           : has_library(self, self->leader.node) ? self->leader.node
                                                   : NULL;
}

bool remote_is_next_door(const hm_process *self, struct bytes module, struct bytes function, size_t arity) {
    return calling_node(self) && pure_function(module, function, arity);
}

/* ---- funs of this node that the calling node calls (eval/travel) ---- */

bool remote_run_here(struct machine *m, hm_term message) {
    hm_term parts[5];
    if (m->mode != MODE_PAUSE || !m->count || m->frames[m->count - 1].kind != FRAME_ASKED || !hm_tuple_elements(message, 5, parts) ||
        !hm_is_atom(parts[0], "$here"))
        return false;
    value arguments[CALL_ARGUMENTS];
    size_t arity;
    struct frame *answer = machine_push(m, FRAME_ANSWER);
    if (!answer)
        return false;
    answer->a = m->env;
    answer->b = terms_read(&m->heap, parts[1]);
    answer->c = terms_read(&m->heap, parts[2]);
    if (call_spread(terms_read(&m->heap, parts[4]), arguments, &arity))
        call_fun(m, terms_read(&m->heap, parts[3]), arity, arguments);
    else
        unwind_error(m, A(badarg), A(expr), 6);
    return true;
}

/* A result may hold a fun that has to be prepared for sending. If that fails, the fun is sent unchanged. */
static value travel_in_answer(void *machine, value fun) {
    value travels = travel_fun(machine, fun);
    return travels ? travels : fun;
}

static bool send_answer(struct machine *m, value to, value outcome) {
    hm_pid pid;
    if (!value_is(to, KIND_EXT) || !pid_decode(m->self->node->names, value_ext(to), &pid))
        return false;
    hm_build *build = hm_build_new();
    bool written = build && terms_write_funs(&m->heap, build, outcome, m->origin, m->mode == MODE_RAISE ? NULL : travel_in_answer, m) == HM_OK;
    if (written)
        hm_send(m->self, hm_to_pid(pid), hm_build_term(build));
    hm_build_free(build);
    return written;
}

void remote_answer(struct machine *m, const struct frame *frame) {
    struct survey survey = survey_term(&m->heap, m->mode == MODE_RAISE ? m->reason : m->result);
    value kind = survey.structs == VALUE_NIL ? A(value) : heap_tuple_of(&m->heap, named(m, "structs"), survey.structs);
    value outcome = m->mode == MODE_RAISE ? heap_tuple_of(&m->heap, m->class, m->reason, m->stack) : heap_tuple_of(&m->heap, kind, m->result);
    value answer = heap_tuple_of(&m->heap, frame->c, value_of_bool(m->has_waited), outcome);
    m->has_waited = false;
    m->class = VALUE_NONE;
    m->env = frame->a;
    if (survey.too_many_atoms)
        end_over_limit(m, "atoms");
    else if (send_answer(m, frame->b, answer))
        machine_pause(m);
    else
        unwind_error(m, A(system_limit), A(expr), 6);
}

/* ---- the call ---- */

/* If an argument is a Regex that must be recompiled on the calling node, wraps the call: apply(fun(M, F, Arguments) -> ... end, [M, F, Arguments]). */
static void compile_there(struct machine *m, struct target *target) {
    bool spent = false;
    for (value list = target->arguments; value_is_cons(list); list = value_tail(list))
        spent = spent || pure_is_spent_regex(&m->heap, value_head(list));
    if (!spent || !m->origin) /* a call by name keeps its arguments unchanged */
        return;
    value env = m->env, call[] = {target->module, target->function, target->arguments};
    m->env = VALUE_NIL;
    value fun = call_make_fun(m, library_find(m->library, heap_atom(&m->heap, "$here", 5), heap_atom(&m->heap, "compile", 7), 3)->clauses, VALUE_NONE);
    m->env = env;
    target->arguments = heap_list(&m->heap, 2, (value[]){fun, heap_list(&m->heap, 3, call, VALUE_NIL)}, VALUE_NIL);
    target->module = A(erlang);
    target->function = A(apply);
}

bool remote_call_next_door(struct machine *m, value module, value function, value arguments) {
    const struct remote_call how = {.timeout_ms = -1};
    struct bytes names[] = {value_atom_text(&m->heap, module), value_atom_text(&m->heap, function)};
    if (!evaluator_id(m) || !remote_is_next_door(m->self, names[0], names[1], (size_t)value_list_length(arguments)))
        return false;
    struct survey survey = survey_term(&m->heap, arguments);
    if (survey.too_many_atoms || pure_allocates_over(&m->heap, module, function, arguments, limited_bytes(m))) {
        end_over_limit(m, survey.too_many_atoms ? "atoms" : "memory");
        return true;
    }
    struct frame *asked = machine_push(m, FRAME_ASKED);
    if (!asked)
        return true;
    asked->a = m->env;
    asked->n = (uint32_t)++m->waits;
    struct target target = {.node = calling_node(m->self),
                            .module = module,
                            .function = function,
                            .arguments = arguments,
                            .number = asked->n,
                            .travel = pure_function_calls(names[0], names[1]) ? travel_fun : NULL};
    compile_there(m, &target);
    target.arguments = limited_call(m, (value[]){target.module, target.function, target.arguments}, target.travel ? survey.structs : VALUE_NIL);
    target.module = A(erl_eval);
    target.function = A(expr);
    int error = target.arguments ? start(m, &target, &how, on_answer) : HM_ENOMEM;
    if (error == HM_OK)
        return true;
    m->count--;
    if (error == HM_EINVAL)
        return false; /* a fun that cannot be sent */
    unwind_error(m, A(system_limit), A(expr), 6);
    return true;
}
