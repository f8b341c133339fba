/*
 * node/role: how a node was started, and what follows from that.
 *
 * A node gets its role once, right after hm_node_new. Test the role itself for what only one role does, and a trait for what several share. Any thread.
 */
#ifndef HM_NODE_ROLE_H
#define HM_NODE_ROLE_H

#include <stdbool.h>

struct hm_node;

enum node_role {
    NODE_EMBEDDED,   /* hm_node_new, on the program's own event loop */
    NODE_CLIENT,     /* hm_client_open */
    NODE_COMMAND,    /* a command such as `hermod call`, and --print-config */
    NODE_STANDALONE, /* hm_main */
    NODE_DAEMON,     /* hermod start */
    NODE_CHILD,      /* hermod start --child */
    NODE_SUPERVISED, /* hermod start --watched: the child of an application's supervisor, such as a sidecar */
    NODE_WORKER,     /* hermod start --child --watched */
};

struct node_traits {
    bool reports_work; /* its stop logs the work that it drops. A client or a command ends when it has what it wants */
    bool is_launched;  /* daemon/daemon runs it, and handles SIGTERM and SIGINT */
    bool owns_process; /* main is Hermod's. The user's main keeps its environment, its SIGHUP and libevent's log, and gets no sample services */
    bool is_private;   /* it serves only the program that has started it, whose environment it has */
    bool is_watched;   /* its parent is the watchdog, and an application reads its log */
};

const struct node_traits *node_role_traits(enum node_role role);
/* Also sets the switches of dist and of the log, which cannot see the node. */
void node_role_set(struct hm_node *node, enum node_role role);

#endif
