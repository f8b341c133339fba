/* The VM's reply to a callback. The function that waits for it blocks the loop. */
#include <poll.h>

#include "dist/worker/call_private.h"
#include "etf/check.h"
#include "etf/flatten.h"
#include "etf/tags.h"

/* The caller sees the question only after the frames that the call has sent before it. Returns false if
 * the connection is lost. */
static bool reply_sleep(struct call_socket *calls) {
    struct pollfd sockets[] = {
        {.fd = calls->transport.fd, .events = POLLIN},
        {.fd = call_answer_owes_frames(calls) ? calls->channel->transport.fd : -1, .events = POLLOUT}};
    poll(sockets, 2, -1);
    return !sockets[1].revents || call_answer_write_frames(calls);
}

static bool reply_receive(struct call_socket *calls) {
    struct call_request *request = &calls->request;
    if (!call_polling_begin(calls) && !reply_sleep(calls))
        return false;
    for (;;) {
        enum call_read result = call_request_read(request, calls->transport.fd, calls->channel->dist->max_frame);
        if (result != CALL_READ_NOTHING)
            call_polling_end(calls);
        else if (!call_polling_continues(calls) && !reply_sleep(calls))
            return false;
        if (result == CALL_READ_WHOLE || result == CALL_READ_END)
            return result == CALL_READ_WHOLE;
    }
}

static int reply_flatten(struct bytes term, uint32_t max_depth, hm_term *reply, struct block **block) {
    int error = flatten_term(term, max_depth, block);
    if (!error)
        *reply = (hm_term){(*block)->at, (*block)->size};
    return error;
}

static int reply_take(struct call_socket *calls, hm_term *reply, struct block **block) {
    static const uint8_t START[] = {'A', ETF_VERSION};
    const struct call_request *request = &calls->request;
    struct dist *dist = calls->channel->dist;
    struct bytes body = call_request_body(request);
    if (body.size < request->size)
        return HM_ELIMIT;
    if (body.size < sizeof START || memcmp(body.at, START, sizeof START) != 0)
        return HM_EBADTERM;
    struct bytes term = bytes_of(body.at + sizeof START, body.size - sizeof START);
    int error = check_term(term, &(struct hm_check_limits){.depth = dist->max_depth}, &term.size);
    malloc_tuning_note(&dist->keep, body.size);
    if (error == HM_ELIMIT)
        return reply_flatten(term, dist->max_depth, reply, block);
    if (error)
        return error;
    *block = request->large ? block_hold(request->large) : block_copy(term);
    if (!*block)
        return HM_ENOMEM;
    *reply = (hm_term){request->large ? term.at : (*block)->at, term.size};
    return HM_OK;
}

int call_socket_read_reply(struct call_socket *calls, hm_term *reply, struct block **block) {
    int error = reply_receive(calls) ? reply_take(calls, reply, block) : HM_ENOCONNECTION;
    call_request_reset(&calls->request);
    return error;
}
