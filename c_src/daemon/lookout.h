/*
 * daemon/lookout: tells `hermod status` and `hermod top` about the typed functions while one of them holds the node's thread.
 *
 * Such a node completes no handshake. So a thread of its own listens on an abstract socket, which only this machine can reach, and only Linux has.
 * It reads nothing. It writes the functions' metrics as a term, as hermod:metrics() has them, and closes the connection.
 * It tells only the node's own user and root, who could read the node's memory anyway. So it needs no cookie, and weakens neither TLS nor --allow-rpc.
 */
#ifndef HM_DAEMON_LOOKOUT_H
#define HM_DAEMON_LOOKOUT_H

#include <hermod/hermod.h>

#include "base/bytes.h"

struct lookout;

/* Returns NULL if no function can hold the thread, or after any failure, because a node works without a lookout. Close it before the node is freed. */
struct lookout *lookout_open(hm_node *node, uint16_t epmd_port);
void lookout_close(struct lookout *lookout); /* NULL is allowed */

/* For the commands. Appends the unchecked answer of that node's lookout. Returns false if there is none within a second. */
bool lookout_ask(const char *node, uint16_t epmd_port, struct writer *answer);

#endif
