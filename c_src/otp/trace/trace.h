/*
 * otp/trace: what is traced, by whom, and within which limits: <hermod/trace.h>.
 *
 * A trace always has a limit and a rate, and reaching one ends it: a trace of the wrong function has stopped many a node, and what is missing in its
 * middle misleads.
 *
 * Owns the traces, the events that wait to be told, and the recording (otp/trace/recorder). otp/trace/watch copies what happens into events, when the
 * hooks of node/trace and of struct otp_trace are called; a task of the turn tells them: first to the sinks of the node, then to the trace's own
 * handler. Nobody is called on the stack of what is traced. One thread.
 */
#ifndef HM_OTP_TRACE_TRACE_H
#define HM_OTP_TRACE_TRACE_H

#include <sys/queue.h>

#include "otp/otp.h"
#include <hermod/trace.h>

enum { TRACE_PORT_DEFAULT_QUEUE = 200 }; /* events */

struct tracing;

/* Sees the events of every trace of the node, as a trace port does. The owner embeds it; both functions may be NULL, and may send, add and
 * remove sinks and end traces. The event is borrowed. hm_trace_put makes dbg's term of it. */
struct trace_sink {
    LIST_ENTRY(trace_sink) link;
    struct tracing *tracing;
    void (*on_event)(struct trace_sink *sink, const struct hm_trace_event *event);
    void (*on_end)(struct trace_sink *sink, uint64_t trace, enum hm_trace_end why);
};

/* A sink hears what traces tell; it starts none. It must be removed before it goes; those that are left when the node is freed are
 * forgotten. HM_ENOMEM. */
int trace_sink_add(struct hm_node *node, struct trace_sink *sink);
void trace_sink_remove(struct trace_sink *sink);

unsigned trace_count(const struct hm_node *node); /* that run */

/* Ends all traces and forgets the recording; with the node. */
void trace_free(struct hm_node *node);

#endif
