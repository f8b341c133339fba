/*
 * nif/call_sockets: the threads that read requests, run the calls and write the answers.
 *
 * Each index has one thread, which serves one socket after the other. The VM limits the number of calls, so
 * nothing is queued here. docs/internals/call-sockets.md has the frames.
 */
#ifndef HM_NIF_CALL_SOCKETS_H
#define HM_NIF_CALL_SOCKETS_H

#include <stdint.h>

struct call_thread;

/* Returns the thread of this index, or NULL if it can't be started. Only the main thread calls this. */
struct call_thread *call_sockets_thread(uint16_t index);
/* Takes ownership of the blocking socket. */
void call_sockets_serve(struct call_thread *thread, int fd);
/* Drops the call if it has yielded. If `kept` is 0, takes back the exports of its result. */
void call_sockets_take_back(uint64_t id, uint64_t kept);
/* From now on no request starts, and no result with a resource is sent. Those callers see the worker exit. */
void call_sockets_stop(void);
/* Each thread exits when the VM has closed its socket. */
void call_sockets_end_threads(void);
/* Forgets the threads, which must have exited, and their calls. */
void call_sockets_reset(void);

#endif
