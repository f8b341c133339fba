/* Decides how long a call socket is polled for the next request or reply, before the thread sleeps. */
#include "dist/worker/call_private.h"

enum { POLL_NS = 50 * 1000, BACKOFF_MOST = 63 };

bool call_polling_begin(struct call_socket *calls) {
    if (!(calls->request.flags & CALL_MAY_POLL))
        return false;
    if (calls->polls_to_skip > 0) {
        calls->polls_to_skip--;
        return false;
    }
    struct mono now = mono_now();
    if (now.ns < calls->channel->dist->linger_from.ns)
        return false;
    calls->poll_end.ns = now.ns + POLL_NS;
    return true;
}

/* One miss is usual at the end of a burst of calls. Each further miss doubles the calls without polling. */
bool call_polling_continues(struct call_socket *calls) {
    if (!calls->poll_end.ns)
        return false;
    if (mono_now().ns < calls->poll_end.ns && input_offer_processor(calls->channel->dist))
        return true;
    calls->poll_end.ns = 0;
    calls->polls_to_skip = calls->backoff;
    if (calls->backoff < BACKOFF_MOST)
        calls->backoff = 2 * calls->backoff + 1;
    return false;
}

void call_polling_end(struct call_socket *calls) {
    if (calls->poll_end.ns)
        calls->backoff = 0;
    calls->poll_end.ns = 0;
}
