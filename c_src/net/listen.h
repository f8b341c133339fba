/*
 * net/listen: opens a listening socket, and accepts its connections on an event loop. It does not know what they carry. One thread.
 *
 * A socket whose connections cannot be accepted stays readable. So when descriptors or memory run out, an acceptor pauses, or the loop would spin.
 */
#ifndef HM_NET_LISTEN_H
#define HM_NET_LISTEN_H

#include <event2/event.h>
#include <event2/event_struct.h>

#include "base/log.h"
#include "net/address.h"

enum { LISTEN_PAUSE_MS = 1000 };

/* Returns a listening socket, or -1 with errno. A port of 0 in `address` becomes the one that the system has chosen.
 * both_families: an IPv6 socket takes IPv4 connections too. */
int listen_tcp(union address *address, bool both_families);
/* The same for a Unix domain socket. A name that begins with @ is abstract, so it leaves no file behind. */
int listen_unix(const char *name);
/* Warns that accepting has failed with this errno, and pauses for LISTEN_PAUSE_MS. */
void listen_log_pause(const struct log *log, const char *id, int cause);

struct acceptor {
    struct event readable, resume;
    int fd;
};

/* Takes `fd`, also if it returns false for lack of memory. Calls on_waiting while connections wait. Call acceptor_fini in either case. */
bool acceptor_init(struct acceptor *acceptor, struct event_base *base, int fd, event_callback_fn on_waiting, void *arg);
void acceptor_fini(struct acceptor *acceptor);

enum { ACCEPTOR_EMPTY = -1, ACCEPTOR_RETRY = -2, ACCEPTOR_PAUSED = -3 };

/* Returns the socket of the next connection, or one of the values above. After ACCEPTOR_PAUSED, errno has the cause. */
int acceptor_take(struct acceptor *acceptor);
/* Leaves new connections in the kernel's backlog for this long. */
void acceptor_pause(struct acceptor *acceptor, int64_t ms);

#endif
