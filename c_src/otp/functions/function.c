/*
 * <hermod/function.h> on otp/functions/mfa: the public shape of a function, those that run on the worker pool, and handles for answers that come later.
 */
#include <hermod/function.h>

#include <stdarg.h>
#include <stdlib.h>

#include "node/thread.h"
#include "otp/functions/function.h"
#include "otp/functions/mfa.h"

_Static_assert((int)HM_VALUE == MFA_VALUE && (int)HM_ERROR == MFA_ERROR && (int)HM_EXIT == MFA_EXIT &&
                   (int)HM_THROW == MFA_THROW && (int)HM_LATER == MFA_LATER && (int)HM_FUNCTION_ARGUMENTS == MFA_ARGUMENTS,
               "outcomes are passed through");

struct function {
    LIST_ENTRY(function) link;
    hm_function_handler *handler;
    void *argument;
    bool on_pool;
};

/* Arguments that outlive the message that brought them. */
struct kept {
    struct block *block; /* the message's, when it has one: what lies in there is not copied */
    hm_term arguments[MFA_ARGUMENTS];
    unsigned char bytes[];
};

struct hm_pending {
    struct hm_node *node;
    struct mfa_later *later;
    struct kept *kept;
    hm_pending_ended *ended;
    hm_pending_message *message;
    void *arg;
};

/* What hm_function_call.reserved points to while a handler runs. */
struct running {
    struct mfa_call *call; /* NULL on the pool */
    hm_pending *pending;   /* that the handler made */
};

/* ---- arguments ---- */

static bool lies_in(const struct block *block, hm_term term) {
    uintptr_t from = block ? (uintptr_t)block->at : 0, at = (uintptr_t)term.bytes;
    return block && at >= from && at < from + block->size;
}

static struct kept *keep_arguments(const struct mfa_call *call) {
    struct block *block = call->node->handled;
    size_t size = 0;
    for (unsigned i = 0; i < call->arity; i++)
        size += lies_in(block, call->arguments[i]) ? 0 : call->arguments[i].size;
    struct kept *kept = malloc(sizeof *kept + size);
    if (!kept)
        return NULL;
    *kept = (struct kept){0};
    unsigned char *at = kept->bytes;
    for (unsigned i = 0; i < call->arity; i++) {
        kept->arguments[i] = call->arguments[i];
        if (lies_in(block, call->arguments[i])) {
            kept->block = block;
            continue;
        }
        kept->arguments[i].bytes = memcpy(at, call->arguments[i].bytes, call->arguments[i].size);
        at += call->arguments[i].size;
    }
    if (kept->block)
        block_hold(kept->block);
    return kept;
}

static void free_kept(struct kept *kept) {
    if (kept)
        block_release(kept->block);
    free(kept);
}

/* ---- on the node's thread ---- */

static void ok_if_empty(hm_build *result) {
    if (build_is_empty(result))
        hm_put_atom(result, "ok");
}

static enum mfa_outcome run_here(struct mfa_call *call, const struct function *function) {
    struct running running = {.call = call};
    struct hm_function_call public = {.self = call->self,
                                      .caller = call->self->parent,
                                      .arity = call->arity,
                                      .arguments = call->arguments,
                                      .result = call->result,
                                      .argument = function->argument,
                                      .reserved = &running};
    enum hm_outcome outcome = function->handler(&public);
    if (outcome == HM_LATER && !running.pending)
        return mfa_error(call, "system_limit"); /* it could not wait, or forgot to say that it does */
    if (outcome != HM_LATER && running.pending) { /* it has the answer after all */
        if (hm_build_error(call->result) != HM_OK) {
            mfa_blame_result(call->node, mfa_entry_row(call->entry), call->result);
            outcome = HM_ERROR;
        }
        hm_finish(running.pending, outcome, hm_build_term(call->result));
        outcome = HM_LATER;
    }
    if (outcome != HM_LATER)
        ok_if_empty(call->result);
    return (enum mfa_outcome)outcome;
}

/* ---- on the pool ---- */

struct job {
    const struct function *function;
    struct mfa_later *later;
    unsigned arity;
    hm_pid caller;
    hm_build *result;
    enum hm_outcome outcome;
    struct kept *kept;
};

static void free_job(struct job *job) {
    hm_build_free(job->result);
    free_kept(job->kept);
    free(job);
}

static struct job *job_new(const struct mfa_call *call, const struct function *function) {
    struct job *job = calloc(1, sizeof *job);
    if (!job)
        return NULL;
    *job = (struct job){.function = function,
                        .arity = call->arity,
                        .caller = call->self->parent,
                        .result = hm_build_new(),
                        .kept = keep_arguments(call)};
    if (job->result && job->kept)
        return job;
    free_job(job);
    return NULL;
}

static void work(void *arg) {
    struct job *job = arg;
    struct running running = {0};
    struct hm_function_call public = {.caller = job->caller,
                                      .arity = job->arity,
                                      .arguments = job->kept->arguments,
                                      .result = job->result,
                                      .argument = job->function->argument,
                                      .reserved = &running};
    job->outcome = job->function->handler(&public);
}

static enum hm_verdict on_worked(hm_process *self, void *arg) {
    struct job *job = arg;
    (void)self; /* NULL when it ended: the handle knows, too */
    if (job->outcome == HM_LATER) {
        mfa_finish(job->later, MFA_ERROR, ATOM_TERM("system_limit"));
    } else {
        ok_if_empty(job->result);
        mfa_finish_built(job->later, (enum mfa_outcome)job->outcome, job->result);
        job->result = NULL;
    }
    free_job(job);
    return HM_CONTINUE;
}

static enum mfa_outcome run_on_pool(struct mfa_call *call, const struct function *function) {
    struct job *job = job_new(call, function);
    if (!job)
        return mfa_error(call, "system_limit");
    job->later = mfa_later(call, NULL);
    if (!job->later) {
        free_job(job);
        return MFA_ERROR; /* the reason is in result */
    }
    if (hm_work(call->self, work, on_worked, job) == HM_OK)
        return MFA_LATER;
    mfa_finish(job->later, MFA_ERROR, ATOM_TERM("system_limit"));
    free_job(job);
    return MFA_LATER;
}

static enum mfa_outcome run_function(struct mfa_call *call) {
    const struct function *function = call->argument;
    return function->on_pool ? run_on_pool(call, function) : run_here(call, function);
}

/* ---- public ---- */

static void drop_functions(struct otp *otp, size_t count) {
    while (count-- > 0) {
        struct function *function = LIST_FIRST(&otp->exported);
        LIST_REMOVE(function, link);
        free(function);
    }
}

int hm_export(hm_node *node, const struct hm_function *functions, size_t count) {
    struct otp *otp = otp_of(node);
    struct mfa_row *rows = calloc(count ? count : 1, sizeof *rows);
    size_t made = 0;
    int error = HM_ENOMEM;
    if (!rows)
        return HM_ENOMEM;
    for (; made < count; made++) {
        const struct hm_function *from = &functions[made];
        if (!from->module || !from->function || !from->handler) {
            error = HM_EINVAL;
            goto fail;
        }
        struct function *function = calloc(1, sizeof *function);
        if (!function)
            goto fail;
        *function = (struct function){.handler = from->handler, .argument = from->argument, .on_pool = from->on_pool};
        LIST_INSERT_HEAD(&otp->exported, function, link);
        rows[made] = (struct mfa_row){from->module, from->function, from->arity, run_function, function};
    }
    error = mfa_export(node, rows, count);
fail:
    if (error != HM_OK)
        drop_functions(otp, made);
    free(rows);
    return error;
}

void function_free(struct hm_node *node) {
    struct function *function;
    while ((function = LIST_FIRST(&otp_of(node)->exported))) {
        LIST_REMOVE(function, link);
        free(function);
    }
}

enum hm_outcome hm_raise(struct hm_function_call *call, const char *reason) {
    hm_build_reset(call->result);
    hm_put_atom(call->result, reason);
    return HM_ERROR;
}

static void on_ended(struct mfa_later *later, void *arg) {
    hm_pending *pending = arg;
    (void)later;
    if (pending->ended)
        pending->ended(pending, pending->arg);
}

static bool on_message(struct mfa_later *later, void *arg, hm_term message) {
    hm_pending *pending = arg;
    (void)later;
    return pending->message && pending->message(pending, pending->arg, message);
}

void hm_on_message(hm_pending *pending, hm_pending_message *message) {
    pending->message = message;
}

hm_pending *hm_function_later(struct hm_function_call *call, hm_pending_ended *ended, void *arg) {
    struct running *running = call->reserved;
    hm_pending *pending = running->call && !running->pending ? malloc(sizeof *pending) : NULL;
    if (!pending) {
        hm_raise(call, "system_limit");
        return NULL;
    }
    *pending = (hm_pending){.node = call->self->node, .ended = ended, .arg = arg, .kept = keep_arguments(running->call)};
    if (!pending->kept) {
        free(pending);
        hm_raise(call, "system_limit");
        return NULL;
    }
    pending->later = mfa_later(running->call, &(struct mfa_wait){on_message, on_ended, pending});
    if (!pending->later) {
        free_kept(pending->kept);
        free(pending);
        return NULL;
    }
    call->arguments = pending->kept->arguments;
    running->pending = pending;
    return pending;
}

static void free_pending(hm_pending *pending) {
    free_kept(pending->kept);
    free(pending);
}

void hm_finish(hm_pending *pending, enum hm_outcome outcome, hm_term result) {
    if (thread_is_wrong(pending->node, __func__))
        return;
    mfa_finish(pending->later, (enum mfa_outcome)outcome, result.size ? result : ATOM_TERM("ok"));
    free_pending(pending);
}

void hm_finish_built(hm_pending *pending, enum hm_outcome outcome, hm_build *result) {
    if (thread_is_wrong(pending->node, __func__)) {
        hm_build_free(result);
        return;
    }
    if (result)
        ok_if_empty(result);
    mfa_finish_built(pending->later, (enum mfa_outcome)outcome, result);
    free_pending(pending);
}

void (hm_finishf)(hm_pending *pending, enum hm_outcome outcome, const char *pattern, ...) {
    if (thread_is_wrong(pending->node, __func__))
        return;
    hm_build *build = hm_build_new();
    va_list arguments;
    va_start(arguments, pattern);
    if (build)
        hm_put_vformat(build, pattern, arguments);
    va_end(arguments);
    hm_finish_built(pending, outcome, build);
}
