/*
 * channels/proxy/proxied_socket: the state of one browser whose whole socket is handled by an application's Phoenix.Socket, through Hermod.Socket
 * (src/socket/hermod_socket.erl). Frames pass unchanged in both directions; the application handles topics, channels and JSON.
 *
 * The application's end is a link: one process for all browsers of this node. A single process keeps the output in order, and sends a broadcast for ten
 * thousand browsers only once.
 *
 *     to its server        call {connect, #{id, path, query, headers, address, port, secure, deflate}}: {ok, Link, Session}; refused; unmounted
 *                          cast {late, Channels, Id}: the call has timed out, and the browser is told to try again
 *                          call probe: any answer shows that its node is connected and running
 *     to the session       {browser, Kind, Data}, {browser, closed}
 *     to the link          call sessions: any answer shows that the link has sent its earlier output
 *     from the link, to the process `channels'
 *                          {socket_push, Id, Kind, Data}, {socket_close, Id, Code}
 *                          {socket_taken, Id, Count}                                       that many messages were processed
 *                          {socket_controls, Id}                                           the session wants pings and pongs, too
 *                          {socket_deflate, Id}                                            before {ok, ...}, if the request had deflate => true
 *                          {socket_some, Ids, Kind, Data}                                  a push to several browsers
 *                          {socket_tell, Link, {Set, Add, Drop, Spare}, Kind, Data}        changes a set that is stored here, and pushes to all in it but Spare
 *                          {socket_forget, Link, Set}
 *     from its stopping server, ahead of the link's backlog
 *                          {socket_hurry, Link, Ms}                                        the backlog is dropped in Ms
 *
 * Kind is text, binary, ping or pong. An Id is a 64-bit number. Ids, Add, Drop and Spare are binaries of such numbers, big-endian.
 *
 *     proxied_socket.c  a browser: the application accepts or refuses it, receives its frames, and learns when it closes
 *     routes.c          the order in which a browser tries the application's nodes
 *     search.c          when the nodes are checked for the names of {Name, :*}, and the browsers that wait for that
 *     link.c            messages from the application, and the sets of browsers to which its broadcasts go
 */
#ifndef HM_CHANNELS_PROXY_PROXIED_SOCKET_H
#define HM_CHANNELS_PROXY_PROXIED_SOCKET_H

#include <sys/queue.h>

#include <hermod/server.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->lost = true)
#include <uthash.h>

#include "base/clock.h"
#include "channels/pressure.h"
#include "channels/proxy/holders.h"
#include "channels/websocket/server.h"

struct channels;
struct proxy_link;
struct proxy_member;

/* The common head of the per-browser state that the WebSocket server holds. */
struct visitor {
    bool is_proxied; /* true: a struct proxied_socket; false: a struct browser */
    struct allowance allowance;
};

/* A server that a browser can try. */
struct proxy_choice {
    size_t route;             /* an index into socket_routes */
    const hm_node_name *node; /* the node that stands for `*'; NULL in other routes */
    bool has_answered;        /* it has answered this browser's probe */
};

struct proxied_socket {
    struct visitor visitor;
    bool lost; /* uthash could not add it: out of memory */
    bool asking, paused, compresses;
    bool missed;   /* a server that might have its path could not be asked */
    bool may_search; /* one of its routes is {Name, :*}, and a search may find further nodes */
    bool controls; /* its session wants pings and pongs */
    bool exact;    /* this node serves topics at this path, so only a --channels-socket with exactly this path, or with no path, applies */
    UT_hash_handle hh;
    uint64_t id; /* unique among all browsers of this process */
    struct channels *all;
    struct websocket *socket; /* NULL: the browser disconnected while the application decided */
    struct proxy_link *link;   /* NULL: the application has not decided yet, or its link is down */
    hm_pid session;           /* the browser's process in the application */
    LIST_ENTRY(proxied_socket) in_link;
    LIST_HEAD(, proxy_member) sets;
    uint32_t unprocessed; /* messages that the application has not processed */
    uint64_t marked;      /* the last round in which mark() marked it */
    struct proxy_choice *choices; /* the servers for its path, in the order to try them */
    size_t choice_count, tried, probes;
    hm_address asked; /* the last server that it has tried */
    int failure;      /* why that server did not take it */
    struct mono arrived;
    TAILQ_ENTRY(proxied_socket) in_search;
    hm_term request;     /* a copy of the connect request, to send to each server */
    size_t path_size;
    char path[];
};

/* The state of one --channels-socket. */
struct proxy_route {
    size_t turn; /* rotates the routes of a path, if this route is their first */
    bool known;  /* its node has been connected or probed. Until then it gets its turns, so that the first node to connect does not get all browsers */
    struct holders holders; /* of {Name, :*} */
};

struct proxy_search {
    TAILQ_HEAD(, proxied_socket) waiting;
    struct mono began;   /* the current search */
    struct mono checked; /* the last check of the nodes */
    uint64_t timer;
    bool has_timer;
};

/* All proxied sockets. Part of struct channels. */
struct proxy {
    struct proxied_socket *by_id;
    LIST_HEAD(, proxy_link) links;
    uint64_t last_id, round;
    struct proxy_route *routes; /* one for each of socket_routes */
    struct proxy_search search;
    struct mono complained;
    bool lacks_zlib; /* and the log has said so */
};

/* ---- proxied_socket.c ---- */

/* Works like on_open of struct websocket_events. Returns HM_ENOENT if no application has a socket at this path. */
int proxied_socket_open(struct channels *all, struct websocket *socket, const struct websocket_request *request, void **visitor);
/* Ends the wait of proxy_search_wait: asks the next server, or refuses the browser. May free the proxied socket. */
void proxied_socket_resume(struct proxied_socket *proxied);
void proxied_socket_hear(struct proxied_socket *proxied, bool binary, struct bytes message);
void proxied_socket_hear_control(struct proxied_socket *proxied, bool pong, struct bytes payload);
void proxied_socket_close(struct proxied_socket *proxied);
/* The process `channels' has exited, which cancels its requests. */
void proxy_end(struct channels *all);

/* ---- routes.c ---- */

/* Sets proxied->choices. Connected nodes take turns at the front. Returns HM_ENOENT if no route has the proxied socket's path, or HM_ENOMEM. */
int proxy_routes_choose(struct proxied_socket *proxied);
/* Adds the nodes that have been found since then. Returns true if there are any. */
bool proxy_routes_extend(struct proxied_socket *proxied);
/* Lends the name of one of the proxied socket's {Name, :*} routes that no node has. Returns NULL if there is none. */
const char *proxy_routes_missing_name(const struct proxied_socket *proxied);
/* Moves the first of these choices to the end. */
void proxy_routes_rotate(struct proxy_choice *choices, size_t count);
/* Returns true if the route's node is connected. Otherwise starts to connect in the background. */
bool proxy_route_connect(struct channels *all, size_t route);

/* ---- search.c ---- */

/* The process `channels' has started. Returns HM_OK or HM_ENOMEM. */
int proxy_search_start(struct channels *all);
/* A browser has arrived. Checks the nodes in the background, so that a new one soon gets its share. */
void proxy_search_refresh(struct channels *all);
/* Calls proxied_socket_resume later, when a further node has the name or the search is over. Returns HM_OK or HM_ENOMEM. */
int proxy_search_wait(struct proxied_socket *proxied);
/* Handles the timer's message `search'. */
void proxy_search_continue(struct channels *all);
/* Handles a 'DOWN'. Returns false if the monitor does not belong to a check. */
bool proxy_search_hear_down(struct channels *all, const hm_ref *monitor);

/* ---- link.c ---- */

enum { PROXY_RECONNECT = 1012 }; /* a close code after which phoenix.js connects again */

/* Adds a browser that the application has accepted to its link. Returns HM_OK or HM_ENOMEM. */
int proxy_link_join(struct proxied_socket *proxied, hm_term link);
void proxy_link_leave(struct proxied_socket *proxied);
/* Handles a message from a link. Returns false for any other message. */
bool proxy_link_hear(struct channels *all, hm_term message);
/* Handles the 'DOWN' of a link. Returns false if the monitor does not belong to a link. */
bool proxy_link_lose(struct channels *all, const hm_ref *monitor);
void proxy_links_end(struct channels *all);
/* The functions of struct node_backlog. Compression makes pushes wait in the application's link. */
void proxy_links_flush(void *channels);
const hm_node_name *proxy_links_find_flushing(void *channels);

#endif
