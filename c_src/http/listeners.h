/*
 * http/listeners: the sockets on which a server listens: one for each address of an http_address, all with the same port.
 *
 * Knows nothing of what comes in. When there are no more file descriptors, and their owner has none to give up, all of them pause for a second, instead of
 * turning the loop in circles. They use libevent's listeners instead of the acceptor of net/listen, because evhttp takes no others. One thread.
 */
#ifndef HM_HTTP_LISTENERS_H
#define HM_HTTP_LISTENERS_H

#include "base/log.h"
#include "http/address.h"

struct evconnlistener;
struct event;
struct event_base;

struct listeners {
    struct http_address address; /* where they listen: what was asked for, with the ports that it became */
    struct evconnlistener *at[2];
    struct event *resume; /* while they pause */
    const struct log *log;
    const char *paused;
    bool (*free_files)(void *arg);
    void *arg;
};

struct listeners_options {
    struct event_base *base;
    const struct http_address *address;
    /* Takes a listener: says what becomes of its connections, and frees it before listeners_fini. false without memory: it is not taken. */
    bool (*take)(void *arg, struct evconnlistener *listener);
    /* Or NULL. No connection can be accepted: true when some descriptors will be closed in this round of the loop. */
    bool (*free_files)(void *arg);
    void *arg;
    const struct log *log; /* borrowed until listeners_fini */
    const char *paused;    /* the id of the line that says that they pause; a literal */
};

/* HM_ESYSTEM (the port is taken, no such address here), HM_ENOMEM; with why. listeners_fini is called in any case. */
int listeners_init(struct listeners *listeners, const struct listeners_options *options, char *why, size_t capacity);
void listeners_fini(struct listeners *listeners); /* zeroed is allowed */
/* Leaves new connections in the kernel's backlog for this long. 0: until the next turn of the loop. */
void listeners_pause(struct listeners *listeners, uint32_t ms);
/* Ends a pause early. Does nothing after listeners_fini. */
void listeners_resume(struct listeners *listeners);

#endif
