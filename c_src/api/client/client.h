/*
 * api/client: the blocking client of <hermod/client.h>.
 *
 * A client is a process of a node. A calling thread queues a request and sleeps (caller.c). The node's thread sends it and stores the outcome (dispatch.c).
 * Other messages for the process go to inbox.c. life.c attaches and closes a client, and own_node.c runs the node of one that was opened.
 */
#ifndef HM_API_CLIENT_CLIENT_H
#define HM_API_CLIENT_CLIENT_H

#include <hermod/client.h>

/* hm_client_open_lazy with complete options. */
int client_open(const char *peer, const struct hm_options *options, hm_client **client);
/* Waits for a connection to the peer, or for the failure of that attempt. */
int client_connect(hm_client *client);
/* Sets the text of hm_client_why, and returns the error. */
int client_fail(int error, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Takes a descriptor, which is closed with the client's own node. */
void client_hold_descriptor(hm_client *client, int fd);
/* Sends what the node's clients have queued, and fails their calls. A stopping node does this first, because terminate may join a calling thread. */
void client_stop_all(hm_node *node);

#endif
