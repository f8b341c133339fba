/* The text of hm_client_why. Terms from a peer are printed with escapes, so the text is safe for a terminal. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/client/private.h"

enum { TEXT_BYTES = 1024, SUBJECT_BYTES = 400, TERM_BYTES = 500 };

static _Thread_local char last_failure[TEXT_BYTES];

const char *hm_client_why(void) {
    return last_failure;
}

int client_fail(int error, const char *format, ...) {
    va_list values;
    va_start(values, format);
    vsnprintf(last_failure, sizeof last_failure, format, values);
    va_end(values);
    return error;
}

static void why_print(hm_term term, char *text, size_t capacity) {
    char *printed = NULL;
    bool is_printed = term.size && hm_term_print(term, HM_SYNTAX_ERLANG, capacity - sizeof "...", &printed) == HM_OK;
    snprintf(text, capacity, "%s", is_printed ? printed : "?");
    free(printed);
}

static void why_name_subject(const hm_client *client, const struct question *question, char subject[SUBJECT_BYTES]) {
    char address[SUBJECT_BYTES / 2];
    why_print(question->to, address, sizeof address);
    if (question->kind == REQUEST_CONNECT)
        snprintf(subject, SUBJECT_BYTES, "%.255s", client->peer_text);
    else if (question->kind == REQUEST_REGISTER)
        snprintf(subject, SUBJECT_BYTES, "cannot register the client as %s", address);
    else if (question->kind == REQUEST_RPC)
        snprintf(subject, SUBJECT_BYTES, "%.100s:%.100s/%ld on %.150s", question->module, question->function, hm_list_length(question->body),
                 client->peer_text);
    else if (hm_term_type(question->to) == HM_TYPE_ATOM)
        snprintf(subject, SUBJECT_BYTES, "%s on %.150s", address, client->peer_text);
    else
        snprintf(subject, SUBJECT_BYTES, "%s", address);
}

static int why_explain_exit(const struct request *request, const char *subject) {
    static const char *const verbs[] = {
        [HM_RPC_RETURN] = "exited before it answered", /* a server */
        [HM_RPC_THROW] = "threw",
        [HM_RPC_EXIT] = "exited",
        [HM_RPC_ERROR] = "raised an error",
        [HM_RPC_SIGNAL] = "was stopped by an exit signal",
        [HM_RPC_REFUSED] = "was refused",
    };
    char reason[TERM_BYTES];
    why_print(request->answer, reason, sizeof reason);
    return client_fail(HM_EEXIT, "%s %s: %s", subject, verbs[request->exception.kind], reason);
}

int client_explain(const hm_client *client, const struct request *request, int error, bool is_done) {
    char subject[SUBJECT_BYTES];
    long long timeout_ms = request->question.timeout_ms;
    if (is_done && request->detail)
        return client_fail(error, "%s", request->detail);
    why_name_subject(client, &request->question, subject);
    switch (error) {
    case HM_ETIMEOUT:
        if (atomic_load(&request->fate) == REQUEST_SENT)
            return client_fail(error, "no answer from %s within %lld ms", subject, timeout_ms);
        return client_fail(error, "nothing was sent to %s within %lld ms: the node is busy or cannot be reached", subject, timeout_ms);
    case HM_ENOPROC:
        return client_fail(error, "no process %s", subject);
    case HM_ENOCONNECTION:
        return client_fail(error, "the connection was lost before %s answered", subject);
    case HM_EEXIT:
        return why_explain_exit(request, subject);
    default:
        return client_fail(error, "%s: %s", subject, hm_strerror(error));
    }
}
