/* The C subject's request that sends a burst of messages, as fast as backpressure allows. */
#ifndef SUBJECT_STREAM_H
#define SUBJECT_STREAM_H

#include <hermod/server.h>

/* Returns HM_UNKNOWN for any other request. */
enum hm_verdict subject_stream_call(hm_process *self, hm_term request, const hm_from *from);

#endif
