/*
 * otp/functions/terminal: the calls with which a BEAM's terminal opens a remote shell (lib/kernel/src/user_drv.erl).
 *
 * A shell needs only the right to send anonymous functions. But a terminal first calls several other modules, and it crashes or hangs if
 * such a call is refused. So those calls are exempt from the rules of otp/functions/access. The shell itself is in eval. One thread.
 */
#ifndef HM_OTP_FUNCTIONS_TERMINAL_H
#define HM_OTP_FUNCTIONS_TERMINAL_H

#include "node/process.h"

/* Whether this call needs no permission for its own module. A program's own function always needs it. */
bool terminal_is_exempt(hm_process *self, hm_term module, hm_term function, hm_term arguments);
/* Writes the result of code:ensure_loaded/1, which is a terminal's first call. Returns false if the module is not that of a shell. */
bool terminal_ensure_loaded(hm_process *self, hm_term module, hm_build *result);

#endif
