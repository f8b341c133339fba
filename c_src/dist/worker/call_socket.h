/*
 * dist/worker/call_socket: the socket on which a worker gets its VM's calls, one at a time (docs/internals/call-sockets.md).
 *
 *   call_accept.c    checks the peers that come after the connection
 *   call_request.c   reads a request
 *   call_answer.c    writes the answers
 *   call_reply.c     reads the reply to a callback
 *   call_polling.c   decides how long to poll
 *   call_socket.c    the states of a call
 *
 * A request is handled like a spawn request from the connection. The signal that would answer it there is
 * diverted to the call socket. The VM's channel owns the struct, which outlives its sockets. One thread.
 */
#ifndef HM_DIST_CALL_SOCKET_H
#define HM_DIST_CALL_SOCKET_H

#include "dist/connection/channel.h"

/* Call it when the handshake has ended. Returns NULL if allocation fails. */
struct call_socket *call_socket_new(struct channel *channel);
/* Writes the rest of an answer. Gives up when the VM reads nothing for CHANNEL_LEAVE_MS. */
void call_socket_take_leave(struct call_socket *calls);
/* Closes all sockets. Only call_socket_free may follow. */
void call_socket_stop(struct call_socket *calls);
void call_socket_free(struct call_socket *calls);
const hm_node_name *call_socket_vm(const struct call_socket *calls);
/* The VM reports each new name. call_socket_vm and the VM's pids keep the first one. */
void call_socket_rename_vm(struct call_socket *calls, struct bytes name);
const hm_node_name *call_socket_new_vm_name(const struct call_socket *calls);

/* Takes a non-blocking socket that the listener has accepted. If `calls` is NULL, closes it. */
void call_socket_accept(struct call_socket *calls, int fd);
/* The connection has handled more input, which a request may be waiting for. */
void call_socket_on_input(struct call_socket *calls);
/* Whether the connection has handled the VM's frames up to this offset. */
bool call_socket_has_read(const struct call_socket *calls, uint64_t offset);
/* The process of this call is about to run. Its answers don't wait for frames from before its first run. */
void call_socket_on_run(struct call_socket *calls, uint64_t id);
/* Whether this call is running, and its messages to its caller have to be dropped. `calls` may be NULL. */
bool call_socket_mutes_caller(const struct call_socket *calls, uint64_t id);

/* Whether this signal ends the running call. If so, pass it to call_socket_end_call. */
bool call_socket_awaits(const struct call_socket *calls, const struct control *control);
/* Like channel_send. Never blocks. */
int call_socket_end_call(struct call_socket *calls, const struct control *control, hm_term payload,
                         struct block *shared);
/* Blocks until the item is written. Returns HM_ENOCONNECTION if the call has no socket, or HM_ENOMEM. */
int call_socket_send_item(struct call_socket *calls, uint64_t id, hm_term item, struct block *shared);
/* Like call_socket_send_item, for a callback. After HM_OK, call_socket_read_reply has to follow. */
int call_socket_ask(struct call_socket *calls, uint64_t id, hm_term question, struct block *shared);
/* Blocks until the VM has replied. The reply lies in the block, which the caller releases. Returns
 * HM_ENOCONNECTION if the call was abandoned, and another error if the reply is refused. */
int call_socket_read_reply(struct call_socket *calls, hm_term *reply, struct block **block);

#endif
