/*
 * otp/accepted: the work that a process has accepted, and has not finished.
 *
 * A planned stop waits for this work (launch/drain, api/stop), and reports what is left of it (api/unfinished).
 * A GenServer would do all of it before it reads its supervisor's exit signal. A new kind of work belongs here, and nowhere else.
 */
#ifndef HM_OTP_ACCEPTED_H
#define HM_OTP_ACCEPTED_H

#include "node/process.h"

enum accepted_kind {
    ACCEPTED_MESSAGES = 1, /* marked mail, and a step of hm_continue */
    ACCEPTED_CALLS = 2,    /* of marked callers (monitors_mark_callers), until the answer has left */
    ACCEPTED_JOBS = 4,     /* that are still wanted, and that init did not start. Also a typed call or cast, from its wait to its end */
    ACCEPTED_WAITS = 8,    /* what may be endless: a stream, any call to another that has a timeout, and a job of init */
    ACCEPTED_REPLIES = 16, /* to the calls with a timeout that it has made for accepted work, until their callbacks have run */
    ACCEPTED_FIRST_JOBS = 32, /* those of ACCEPTED_JOBS that the marked mail has started, until they have run for two seconds. So they come to an end */
};

enum accepted_mail {
    MAIL_ALL,
    MAIL_RESULTS,    /* MAIL_FORWARDED, and the results of jobs and calls */
    MAIL_FORWARDED,  /* from other processes and threads of this node */
    MAIL_LAST_WORDS, /* from other processes of this node. Without a name, not what went to many: n sessions would handle n * n messages */
};

/* Marks the mailbox up to its last message of this kind. A stop begins with MAIL_ALL. Returns true if more mail is marked than before. */
bool accepted_mark_mail(hm_process *process, enum accepted_mail mail);
/* Returns true if the process has work of one of these kinds, and can go on with it. */
bool accepted_has_work(const hm_process *process, unsigned kinds);

struct accepted_work {
    size_t messages, calls, jobs;
    bool waits_to_send, waits_for_reply;
};

/* Counts all work, whether it is marked or not, and marks the callers. The process's own messages and timers do not count. */
struct accepted_work accepted_count(hm_process *process);

#endif
