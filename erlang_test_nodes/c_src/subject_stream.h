/* The request of the subject in C that sends a flood, as fast as there is room. */
#ifndef SUBJECT_STREAM_H
#define SUBJECT_STREAM_H

#include <hermod/server.h>

/* HM_UNKNOWN: another one. */
enum hm_verdict subject_stream_call(hm_process *self, hm_term request, const hm_from *from);

#endif
