#include "otp/accepted.h"

#include "node/calls.h"
#include "node/monitors.h"
#include "node/pool.h"
#include "node/stop_order.h"
#include "otp/servers/gen_server.h"

static bool accepted_takes_copies(const hm_process *process) {
    return process->name && !stop_order_denies_copies(process);
}

static bool accepted_is_of_kind(const hm_process *process, const struct message *message, enum accepted_mail mail) {
    if (message_is_own(message, process->pid))
        return false;
    if (mail == MAIL_LAST_WORDS)
        return message->kind == MESSAGE_TERM && message->from.node == process->node->name && (!message->is_of_many || accepted_takes_copies(process));
    if (message->kind != MESSAGE_TERM)
        return message->kind != MESSAGE_CALL || mail == MAIL_RESULTS;
    return message_is_local(message, process->node->name);
}

static uint32_t accepted_marked_mail(const hm_process *process) {
    int32_t count = (int32_t)(process->accepted_mark - (uint32_t)process->handled);
    return process->mailbox.count && count > 0 ? (uint32_t)count : 0;
}

bool accepted_mark_mail(hm_process *process, enum accepted_mail mail) {
    uint32_t before = mail == MAIL_ALL ? 0 : accepted_marked_mail(process), count = before, position = 0;
    const struct message *message;
    if (mail == MAIL_ALL)
        count = process->mailbox.count;
    if (count < process->mailbox.count) /* a walk through a long backlog delays terminate */
        STAILQ_FOREACH(message, &process->mailbox.list, link)
            if (++position > count && accepted_is_of_kind(process, message, mail))
                count = position;
    process->accepted_mark = (uint32_t)process->handled + count;
    return count > before;
}

static bool accepted_has_wait(const hm_process *process) {
    const struct message *message;
    if (process->ready_waits || process->timed_calls || pool_has_job(process, true))
        return true;
    STAILQ_FOREACH(message, &process->mailbox.list, link)
        if (message->kind == MESSAGE_CALL && !message_is_own(message, process->pid)) /* the callback of such a wait */
            return true;
    return false;
}

static bool accepted_awaits_reply(const hm_process *process) {
    const struct message *message;
    if (process->accepted_calls)
        return true;
    STAILQ_FOREACH(message, &process->mailbox.list, link)
        if (message->kind == MESSAGE_CALL && message->is_accepted)
            return true;
    return false;
}

bool accepted_has_work(const hm_process *process, unsigned kinds) {
    bool has_step = gen_server_wants_next(process) && !process->suspended;
    if (has_step && stop_order_holds_step(process)) /* the step comes before the mail, and before a job's done */
        kinds &= ACCEPTED_CALLS;
    return ((kinds & ACCEPTED_MESSAGES) && (has_step || accepted_marked_mail(process))) ||
           ((kinds & ACCEPTED_CALLS) && monitors_has_marked_caller(process)) ||
           ((kinds & ACCEPTED_JOBS) && (pool_has_job(process, false) || process->has_typed_call)) ||
           ((kinds & ACCEPTED_FIRST_JOBS) && pool_has_job_of_message(process)) ||
           ((kinds & ACCEPTED_REPLIES) && !process->suspended && accepted_awaits_reply(process)) ||
           ((kinds & ACCEPTED_WAITS) && !process->suspended && accepted_has_wait(process));
}

static size_t accepted_count_mail(const hm_process *process, const struct message_list *list) {
    size_t count = 0;
    const struct message *message;
    STAILQ_FOREACH(message, list, link)
        count += message->kind == MESSAGE_TERM && !message_is_own(message, process->pid);
    return count;
}

struct accepted_work accepted_count(hm_process *process) {
    size_t mail = accepted_count_mail(process, &process->mailbox.list) + accepted_count_mail(process, &process->deferred);
    size_t calls = monitors_mark_callers(process);
    bool has_not_begun = process->class->runs_one_call && !process->handled && process->mailbox.count && !process->given_up &&
                         process->node->role != NODE_WORKER; /* a worker's caller gets an error */
    bool has_waiting_cast = (process->has_typed_call || (has_not_begun && !mail)) && !calls && !pool_has_job(process, true);
    return (struct accepted_work){.messages = mail + gen_server_wants_next(process) + has_waiting_cast,
                                  .calls = calls,
                                  .jobs = pool_count_jobs(process, process->finishes),
                                  .waits_to_send = process->ready_waits != 0,
                                  .waits_for_reply = process->timed_calls || calls_has_unread_outcome(process)};
}
