/* The answers on a call socket. Large terms are written from the memory in which they were built. */
#include <errno.h>
#include <poll.h>

#include "dist/connection/output_private.h"
#include "dist/worker/call_private.h"
#include "etf/check.h"
#include "etf/tags.h"
#include "etf/terms.h"

enum answer_type { ANSWER_RESULT = 'R', ANSWER_PLAIN = 'V', ANSWER_REFUSAL = 'N', ANSWER_ITEM = 'I', ANSWER_CALLBACK = 'C' };
enum { TYPE_AT = 4, ID_AT = 5, AFTER_AT = 13, VERSION_AT = 21, HEAD_BYTES = 22 };
enum { WRITE_BUDGET = 4 * 1024 * 1024 }; /* of one round of the loop */

void call_socket_on_run(struct call_socket *calls, uint64_t id) {
    if (calls->id != id || calls->has_run)
        return;
    calls->has_run = true;
    calls->frames_seen = calls->channel->stats.frames_out;
}

/* If nothing was sent during a call, its answer does not wait for the connection, which may be congested. */
static bool answer_update_offset(struct call_socket *calls) {
    struct channel *channel = calls->channel;
    if (calls->frames_seen == channel->stats.frames_out)
        return true;
    while (output_has_bulk(&channel->output)) /* later frames would pass these, and move them past the offset */
        if (!output_bulk_give(&channel->output))
            return false;
    calls->frames_seen = channel->stats.frames_out;
    calls->after = channel->stats.bytes_out + output_pending(&channel->output) - calls->handshake_out;
    return true;
}

static int answer_queue(struct call_socket *calls, enum answer_type type, hm_term term, struct block *shared) {
    if (term.size > UINT32_MAX - HEAD_BYTES)
        return HM_ELIMIT;
    bool refers = output_refers(shared, term.size);
    size_t from = refers ? (size_t)(term.bytes - shared->at) : 0;
    size_t room = HEAD_BYTES + (refers ? output_reference_size(shared, from, term.size) : term.size);
    uint8_t *at = answer_update_offset(calls) ? output_reserve(&calls->output, room) : NULL;
    if (!at)
        return HM_ENOMEM;
    set_be32(at, (uint32_t)(HEAD_BYTES - TYPE_AT + term.size));
    at[TYPE_AT] = (uint8_t)type;
    set_be64(at + ID_AT, calls->id);
    set_be64(at + AFTER_AT, calls->after);
    at[VERSION_AT] = ETF_VERSION;
    if (refers) {
        output_commit(&calls->output, HEAD_BYTES);
        output_refer_to(&calls->output, shared, from, term.size, 0);
    } else {
        memcpy(at + HEAD_BYTES, term.bytes, term.size);
        output_commit(&calls->output, room);
    }
    malloc_tuning_note(&calls->channel->dist->keep, term.size);
    return HM_OK;
}

/* After a failure the output is dropped, and the next read finds the end of file. */
static bool answer_write(struct call_socket *calls) {
    size_t written;
    if (output_write(&calls->output, &calls->transport, WRITE_BUDGET, &written) != OUTPUT_FAILED)
        return true;
    shutdown(calls->transport.fd, SHUT_RDWR);
    output_fini(&calls->output);
    return false;
}

static void answer_write_last(struct call_socket *calls) {
    answer_write(calls);
    if (output_pending(&calls->output))
        event_add(&calls->write_event, NULL);
    else
        call_socket_await_request(calls);
}

void call_answer_on_writable(evutil_socket_t fd, short what, void *arg) {
    (void)fd;
    (void)what;
    answer_write_last(arg);
}

bool call_socket_awaits(const struct call_socket *calls, const struct control *control) {
    bool is_refusal = control->kind == CONTROL_SPAWN_REPLY && hm_term_type(control->result) == HM_TYPE_ATOM;
    return calls->state == CALL_RUNNING && (control->kind == CONTROL_DOWN || is_refusal) &&
           worker_is_call(&control->ref) && worker_call_number(&control->ref) == calls->id;
}

/* A program may link a later library than its VM has, so the VM asks for the mark. */
static enum answer_type answer_type_of(const struct call_socket *calls, hm_term result) {
    return (calls->request.flags & CALL_MAY_MARK) && check_is_plain(result) ? ANSWER_PLAIN : ANSWER_RESULT;
}

int call_socket_end_call(struct call_socket *calls, const struct control *control, hm_term payload,
                         struct block *shared) {
    int error = control->kind == CONTROL_DOWN ? answer_queue(calls, answer_type_of(calls, payload), payload, shared)
                                              : answer_queue(calls, ANSWER_REFUSAL, control->result, NULL);
    if (error == HM_ELIMIT)
        error = answer_queue(calls, ANSWER_REFUSAL, ATOM_TERM("system_limit"), NULL);
    if (error)
        return error;
    calls->state = CALL_WRITING;
    answer_write_last(calls);
    return HM_OK;
}

/* The loop does not run before the function returns, so nothing can be left for it. */
static int answer_send_now(struct call_socket *calls, uint64_t id, enum answer_type type, hm_term term,
                           struct block *shared) {
    if (!calls || calls->state != CALL_RUNNING || calls->id != id)
        return HM_ENOCONNECTION;
    if (answer_queue(calls, type, term, shared) != HM_OK)
        return HM_ENOMEM;
    while (answer_write(calls)) {
        if (!output_pending(&calls->output))
            return HM_OK;
        poll(&(struct pollfd){.fd = calls->transport.fd, .events = POLLOUT}, 1, -1);
    }
    return HM_ENOCONNECTION;
}

int call_socket_send_item(struct call_socket *calls, uint64_t id, hm_term item, struct block *shared) {
    return answer_send_now(calls, id, ANSWER_ITEM, item, shared);
}

int call_socket_ask(struct call_socket *calls, uint64_t id, hm_term question, struct block *shared) {
    return answer_send_now(calls, id, ANSWER_CALLBACK, question, shared);
}

bool call_answer_owes_frames(const struct call_socket *calls) {
    return calls->channel->stats.bytes_out < calls->handshake_out + calls->after;
}

bool call_answer_write_frames(struct call_socket *calls) {
    struct channel *channel = calls->channel;
    size_t written;
    output_write(&channel->output, &channel->transport, WRITE_BUDGET, &written);
    channel->stats.bytes_out += written;
    return written > 0;
}

/* The caller gets its answer only after the connection has reached the answer's offset. */
void call_socket_take_leave(struct call_socket *calls) {
    struct channel *channel = calls->channel;
    for (;;) {
        bool owes_answer = output_pending(&calls->output) > 0;
        bool owes_frames = call_answer_owes_frames(calls);
        struct pollfd sockets[] = {{.fd = owes_answer ? calls->transport.fd : -1, .events = POLLOUT},
                                   {.fd = owes_frames ? channel->transport.fd : -1, .events = POLLOUT}};
        int ready = owes_answer || owes_frames ? poll(sockets, 2, CHANNEL_LEAVE_MS) : 0;
        if (ready == 0 || (ready < 0 && errno != EINTR))
            return;
        if (sockets[0].revents)
            answer_write(calls);
        if (sockets[1].revents && !call_answer_write_frames(calls))
            return;
    }
}
