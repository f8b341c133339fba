/*
 * nif/processes: the functions of erl_nif.h for the VM's processes, ports and environment. Almost every function asks the VM one question.
 */
#include <stdlib.h>

#include "nif/calls.h"
#include "nif/messages.h"
#include "nif/questions.h"

ErlNifPid *enif_self(ErlNifEnv *caller, ErlNifPid *pid) {
    if (!caller || caller->caller == TERM_NONE)
        return NULL;
    pid->pid = caller->caller;
    return pid;
}

/* This asks the thread and not an env, because libraries also pass NULL for the env of their call. */
static bool pid_is_muted(const ErlNifPid *pid) {
    const struct call *call = call_current();
    return call && call->mutes_caller && enif_is_identical(pid->pid, call->env.caller);
}

/* As in the VM, a successful send clears a process-independent message env. */
static int delivered(bool is_delivered, ErlNifEnv *message_env) {
    if (is_delivered && message_env && message_env->caller == TERM_NONE)
        enif_clear_env(message_env);
    return is_delivered;
}

int enif_send(ErlNifEnv *caller, const ErlNifPid *to, ErlNifEnv *message_env, ERL_NIF_TERM message) {
    (void)caller;
    return !enif_is_pid_undefined(to) && delivered(pid_is_muted(to) || message_send(to->pid, message), message_env);
}

int enif_port_command(ErlNifEnv *caller, const ErlNifPort *to, ErlNifEnv *message_env, ERL_NIF_TERM message) {
    (void)caller;
    return delivered(question_confirm_pair("port_command", to->port_id, message), message_env);
}

int enif_is_process_alive(ErlNifEnv *env, ErlNifPid *pid) {
    (void)env;
    return !enif_is_pid_undefined(pid) && (pid_is_muted(pid) || question_confirm("alive", pid->pid));
}

int enif_is_current_process_alive(ErlNifEnv *env) {
    const struct call *call = call_current();
    if (call && call->is_repeat)
        return true;
    return env->caller != TERM_NONE && question_confirm("alive", env->caller);
}

int enif_is_port_alive(ErlNifEnv *env, ErlNifPort *port) {
    (void)env;
    return question_confirm("alive", port->port_id);
}

int enif_whereis_pid(ErlNifEnv *env, ERL_NIF_TERM name, ErlNifPid *pid) {
    return enif_is_atom(env, name) && enif_get_local_pid(env, question_ask(NULL, "whereis", name), pid);
}

int enif_whereis_port(ErlNifEnv *env, ERL_NIF_TERM name, ErlNifPort *port) {
    return enif_is_atom(env, name) && enif_get_local_port(env, question_ask(NULL, "whereis", name), port);
}

/* os:putenv/2 changes only the VM's own table. */
int enif_getenv(const char *key, char *value, size_t *value_size) {
    ErlNifEnv env = {0};
    ERL_NIF_TERM name;
    ErlNifBinary found;
    size_t size = strlen(key);
    int result = -1;
    memcpy(enif_make_new_binary(&env, size, &name), key, size);
    ERL_NIF_TERM answer = question_ask(&env, "getenv", name);
    char *own = enif_is_identical(answer, enif_make_atom(&env, "own")) ? getenv(key) : NULL;
    if (own)
        found = (ErlNifBinary){.size = strlen(own), .data = (unsigned char *)own};
    if (own || enif_inspect_binary(&env, answer, &found)) {
        result = found.size >= *value_size;
        if (result == 0) {
            memcpy(value, found.data, found.size);
            value[found.size] = '\0';
        }
        *value_size = found.size + (size_t)result;
    }
    enif_clear_env(&env);
    return result;
}
