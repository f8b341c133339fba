/*
 * eval/remote: what evaluated code asks of other nodes: the machine pauses, and goes on with what came of it. One thread.
 *
 * The library next door: whoever sends a closure is usually a BEAM, which has all functions of its release. One that has no
 * effects (eval/pure) and that the library of this node lacks is called there, and comes to what it comes to there: the
 * value, or the error with its class and stack. A copy of these functions would be large, wrong in places and of one release.
 * The call has limits there, which follow from the machine's own (eval/limited). A call that exceeds one ends the machine.
 */
#ifndef HM_EVAL_REMOTE_H
#define HM_EVAL_REMOTE_H

#include "eval/machine.h"
#include "node/process.h"

struct remote_call {
    bool spawn;         /* a process there; else a call */
    bool link, monitor; /* with it */
    int64_t timeout_ms; /* of a call; negative: for ever */
};

/* call: node, module, function, arguments. On an error the machine is as before: HM_EINVAL (badarg),
 * HM_ENOMEM, HM_ELIMIT. */
int remote_ask(struct machine *m, const value call[4], const struct remote_call *how);

/* Is there a BEAM on whose behalf the process runs, with this function, which has no effects? */
bool remote_is_next_door(const hm_process *self, struct bytes module, struct bytes function, size_t arity);
/* Calls it there; struct machine's next_door. false: it is not there. A fun among the arguments that has effects runs here, in
 * this process: what comes for it meanwhile is remote_run_here's. */
bool remote_call_next_door(struct machine *m, value module, value function, value arguments);
/* Is the message such a request? Then the machine goes on with it. */
bool remote_run_here(struct machine *m, hm_term message);

/* ---- evaluator.c ---- */

/* The evaluation that a machine belongs to. 0: none. */
uint64_t evaluator_id(const struct machine *m);
/* NULL: it has ended, or its process has (self is NULL). */
struct machine *evaluator_machine(hm_process *self, uint64_t id);
/* The machine has its value or its error: it goes on in its next turn. */
void evaluator_go_on(struct machine *m);

#endif
