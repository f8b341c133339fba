/* Converts buffers and pids between erl_interface and Hermod. Copy this file into your program. */
#ifndef CONVERT_H
#define CONVERT_H

#include <stdio.h>
#include <ei.h>
#include <hermod/server.h>

/* The term borrows the buffer. An invalid buffer gives a term of size 0, which cannot be sent. */
static inline hm_term term_from_ei(const ei_x_buff *buffer) {
    hm_term term, none = {NULL, 0};
    return hm_term_check(buffer->buff, (size_t)buffer->index, false, NULL, &term) == HM_OK ? term : none;
}

/* Returns HM_NO_PID on failure. Call it on the node's thread. */
static inline hm_pid pid_from_ei(hm_node *node, const erlang_pid *pid) {
    hm_pid result = {hm_node_find(node, pid->node), pid->num, pid->serial, pid->creation};
    return result.node ? result : HM_NO_PID;
}

/* Returns false for HM_NO_PID. */
static inline bool pid_to_ei(hm_pid pid, erlang_pid *result) {
    if (!pid.node)
        return false;
    snprintf(result->node, sizeof result->node, "%s", hm_node_name_text(pid.node));
    result->num = pid.id;
    result->serial = pid.serial;
    result->creation = pid.creation;
    return true;
}

#endif
