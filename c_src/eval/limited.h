/*
 * eval/limited: the limits for a call that runs on the calling node. They are derived from the evaluator's own limits.
 *
 * That node enforces them itself, with the code of library/limited.erl, so they hold when this node is busy or gone. The code travels as
 * abstract forms and needs no fun, so it works for calls by name, too. One thread.
 */
#ifndef HM_EVAL_LIMITED_H
#define HM_EVAL_LIMITED_H

#include "eval/machine.h"
#include <hermod/rpc.h>

/* Returns how much memory a call may use on the calling node. */
size_t limited_bytes(const struct machine *machine);
/* Returns the arguments for erl_eval:expr/5 that make this call (module, function, arguments). `structs` comes from eval/survey. Returns VALUE_NONE if
 * allocation fails. */
value limited_call(struct machine *machine, const value call[3], value structs);
/* Returns the limit that ended such a call, as a value for machine.limit. Returns NULL if no limit did. */
const char *limited_reached(const struct hm_rpc_result *result);

#endif
