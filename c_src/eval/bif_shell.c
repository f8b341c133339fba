/* What a remote shell and its functions need from the node (library/remote_shell.erl). */
#include <unistd.h>

#include "etf/ids.h"
#include "eval/bif.h"
#include "eval/limited.h"
#include "eval/measure.h"
#include "node/node.h"
#include "node/process.h"
#include "otp/functions/access.h"

BIF(shell_enter) {
    (void)a;
    if (!m->self)
        return BADARG;
    m->self->in_shell = m->heap.in_shell = true;
    return bif_value(result, A(ok));
}

/* Logs a refusal. */
BIF(shell_is_allowed) {
    (void)a;
    return bif_value(result, value_of_bool(m->self && access_allows(m->self, ATOM_TERM("erl_eval"), ATOM_TERM("apply"))));
}

/* Returns the caller's variables as [{Name, Value}], the oldest first. */
BIF(shell_variables) {
    value variables = VALUE_NIL;
    (void)a;
    for (value env = m->env; value_is(env, KIND_ENV); env = value_words(env)[2]) {
        machine_charge(m, 1);
        variables = heap_cons(&m->heap, heap_tuple_of(&m->heap, value_words(env)[0], value_words(env)[1]), variables);
    }
    return bif_value(result, variables);
}

/* Nobody asks for the copy of a result or a variable, so it has the limit of a forwarded call's result. */
BIF(shell_can_send) {
    return bif_value(result, value_of_bool(measure_value(&m->heap, a[0], m->origin, limited_bytes(m)) == MEASURE_FITS));
}

static bool is_pid_number(value number) {
    return value_is_small(number) && value_small(number) >= 0 && value_small(number) <= UINT32_MAX;
}

BIF(shell_local_pid) {
    uint8_t bytes[PID_BYTES_MAX];
    if (!m->self || !is_pid_number(a[0]) || !is_pid_number(a[1]))
        return BADARG;
    hm_pid pid = m->self->pid;
    pid.id = (uint32_t)value_small(a[0]);
    pid.serial = (uint32_t)value_small(a[1]);
    return bif_value(result, heap_ext(&m->heap, (hm_term){bytes, pid_encode(pid, bytes)}));
}

BIF(shell_host_name) {
    char name[256] = "";
    (void)a;
    if (gethostname(name, sizeof name - 1) != 0)
        return bif_error(result, A(system_limit));
    return bif_value(result, heap_binary(&m->heap, name, strlen(name)));
}

/* In whole seconds, rounded up. */
BIF(shell_tick_time) {
    (void)a;
    if (!m->self)
        return BADARG;
    const struct dist *dist = &m->self->node->dist;
    return bif_value(result, value_of_small(((int64_t)dist->tick_interval_ms * dist->tick_intensity + 999) / 1000));
}

const struct bif_row bif_shell[] = {
    {"$eval", "enter_shell", 0, false, shell_enter},   {"$eval", "variables", 0, false, shell_variables},
    {"$eval", "local_pid", 2, false, shell_local_pid}, {"$eval", "host_name", 0, false, shell_host_name},
    {"$eval", "tick_time", 0, false, shell_tick_time}, {"$eval", "may_evaluate", 0, false, shell_is_allowed},
    {"$eval", "can_send", 1, false, shell_can_send},   {0},
};
