/* dist/worker/call_private: what the files of the call socket share. */
#ifndef HM_DIST_CALL_PRIVATE_H
#define HM_DIST_CALL_PRIVATE_H

#include "dist/connection/channel_private.h"
#include "dist/worker/call_request.h"
#include "dist/worker/call_socket.h"

enum call_state {
    CALL_NO_SOCKET,
    CALL_READING,
    CALL_WAITING, /* for the connection's frames that come before the request */
    CALL_RUNNING,
    CALL_WRITING, /* the rest of the last answer */
};

struct call_socket {
    struct channel *channel;
    const hm_node_name *new_vm_name;      /* NULL until the VM changes its name */
    uint64_t handshake_in, handshake_out; /* bytes of the connection that offsets don't count */
    TAILQ_HEAD(, call_peer) peers;        /* that have not proved the cookie yet, the oldest first */
    unsigned peer_count;

    enum call_state state;
    struct transport transport;
    struct event read_event, write_event;
    struct event next_round; /* a timer of 0 ms, which continues polling after the loop's other events */
    struct output output;
    bool is_serving; /* the callback of read_event or next_round is running */
    bool is_paused;  /* read_event is not pending */

    uint64_t id;
    bool has_run;
    uint64_t frames_seen; /* the connection's frames_out when the call first ran, or last answered */
    uint64_t after;       /* the offset for the call's answers */

    struct mono poll_end;          /* 0: it does not poll */
    unsigned backoff, polls_to_skip; /* numbers of calls */

    struct call_request request;
};

/* call_socket.c */
void call_socket_open(struct call_socket *calls, int fd); /* takes the socket */
void call_socket_await_request(struct call_socket *calls);

/* call_accept.c */
void call_accept_stop(struct call_socket *calls);

/* call_answer.c */
void call_answer_on_writable(evutil_socket_t fd, short what, void *arg);
/* Whether the connection has yet to write frames that come before the last answer. */
bool call_answer_owes_frames(const struct call_socket *calls);
/* Writes to the connection, which has to be writable. Returns false if that fails. */
bool call_answer_write_frames(struct call_socket *calls);

/* call_polling.c. The first two return whether to poll. */
bool call_polling_begin(struct call_socket *calls);
bool call_polling_continues(struct call_socket *calls);
void call_polling_end(struct call_socket *calls);

#endif
