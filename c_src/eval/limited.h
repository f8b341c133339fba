/*
 * eval/limited: the limits of a call on the calling node, which follow from the machine's own.
 *
 * That node enforces them itself, with the code of library/limited.erl, so they hold when this node is busy or gone. The code travels as
 * abstract forms and needs no fun, so it works for calls by name, too. One thread.
 */
#ifndef HM_EVAL_LIMITED_H
#define HM_EVAL_LIMITED_H

#include "eval/machine.h"
#include <hermod/rpc.h>

/* The memory that a call may use there. */
size_t limited_bytes(const struct machine *machine);
/* The arguments of erl_eval:expr/5 that make this call (module, function, arguments). structs: eval/survey's. VALUE_NONE: no memory. */
value limited_call(struct machine *machine, const value call[3], value structs);
/* The limit that ended such a call, for struct machine's limit. NULL: none did. */
const char *limited_reached(const struct hm_rpc_result *result);

#endif
