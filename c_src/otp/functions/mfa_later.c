/*
 * A function that waits keeps its process, not a thread: threads would bring locks into everything that it touches.
 *
 * A call that answers later lives between two owners: the process that waits, and whoever will finish it. The handle belongs to the
 * second, always; when the process ends first it is only told so. The message to finish with is made beforehand, so that a call
 * cannot hang for want of memory: it then ends with system_limit.
 */
#include <stddef.h>
#include <stdlib.h>

#include "otp/functions/mfa.h"

struct mfa_later {
    struct process_waiter waiter;
    hm_process *process; /* NULL: it ended */
    struct mfa_then then;
    struct mfa_wait wait;
    struct message *message; /* that will finish it; NULL: it is on its way */
    enum mfa_outcome outcome;
    hm_build *result;
    const struct mfa_row *row;
    uint64_t traced;
};

static struct mfa_later *later_of(struct process_waiter *waiter) {
    return (struct mfa_later *)((char *)waiter - offsetof(struct mfa_later, waiter));
}

static enum hm_verdict on_message(struct process_waiter *waiter, hm_process *self, hm_term message) {
    struct mfa_later *later = later_of(waiter);
    (void)self;
    return later->wait.message && later->wait.message(later, later->wait.arg, message) ? HM_CONTINUE : HM_UNKNOWN;
}

static void on_ended(struct process_waiter *waiter, hm_term reason) {
    (void)reason;
    struct mfa_later *later = later_of(waiter);
    later->process = NULL;
    later->then.done(NULL, later->then.arg, MFA_ERROR, NULL);
    if (later->wait.ended)
        later->wait.ended(later, later->wait.arg); /* may free it */
}

static const struct waiter_class waiter_class = {.message = on_message, .ended = on_ended};

static void free_later(struct mfa_later *later) {
    message_free(later->message);
    hm_build_free(later->result);
    free(later);
}

struct mfa_later *mfa_later(struct mfa_call *call, const struct mfa_wait *wait) {
    if (!call->then) {
        mfa_error(call, "notsup");
        return NULL;
    }
    struct mfa_later *later = calloc(1, sizeof *later);
    if (!later || !(later->message = message_new(MESSAGE_CALL, (hm_term){0}, NULL))) {
        free(later);
        mfa_error(call, "system_limit");
        return NULL;
    }
    later->process = call->self;
    later->then = *call->then;
    if (wait)
        later->wait = *wait;
    later->row = mfa_entry_row(call->entry);
    later->traced = call->traced;
    process_wait(call->self, &later->waiter, &waiter_class);
    return later;
}

hm_process *mfa_later_process(const struct mfa_later *later) {
    return later->process;
}

/* {Reason, Stack}, as the BEAM shows a function that failed while it ran: with its arity, not its arguments. */
static hm_build *with_stack(const struct mfa_later *later) {
    hm_build *build = hm_build_new();
    if (build)
        hm_put_format(build, "{~t, [{~a, ~a, ~u, []}]}", hm_build_term(later->result), later->row->module, later->row->function,
                      (uint64_t)later->row->arity);
    return build;
}

static enum hm_verdict end(hm_process *self, struct mfa_later *later) {
    if (!mfa_has_term(later->result)) {
        later->outcome = MFA_ERROR;
        if (later->result && !build_is_empty(later->result))
            mfa_blame_result(self->node, later->row, later->result);
        else if (later->result || (later->result = hm_build_new()))
            hm_put_atom(later->result, "system_limit");
    }
    if (later->traced)
        otp_of(self->node)->trace->on_outcome(self, later->traced, later->row, later->outcome, mfa_term(later->result));
    hm_build *error = later->outcome == MFA_ERROR && later->result ? with_stack(later) : NULL;
    enum hm_verdict verdict = later->then.done(self, later->then.arg, later->outcome, later->outcome == MFA_ERROR ? error : later->result);
    hm_build_free(error);
    return verdict;
}

static enum hm_verdict run_finish(hm_process *self, struct message *message) {
    struct mfa_later *later = message->arg;
    enum hm_verdict verdict = self ? end(self, later) : later->then.done(NULL, later->then.arg, MFA_ERROR, NULL);
    free_later(later);
    return verdict;
}

void mfa_finish_built(struct mfa_later *later, enum mfa_outcome outcome, hm_build *result) {
    struct message *message = later->message;
    later->result = result;
    later->outcome = outcome;
    if (!later->process) {
        free_later(later);
        return;
    }
    later->message = NULL;
    message->run = run_finish;
    message->arg = later;
    process_unwait(&later->waiter);
    process_deliver(later->process, message);
}

void mfa_finish(struct mfa_later *later, enum mfa_outcome outcome, hm_term result) {
    hm_build *build = later->process ? hm_build_new() : NULL;
    if (build)
        hm_put_term(build, result);
    mfa_finish_built(later, outcome, build);
}
