/*
 * node/log_api: the node's side of <hermod/log.h> and hm_log.
 *
 * Any thread writes its line itself, under the log's lock. So the line is out before a crash that follows it, and needs no queue.
 */
#ifndef HM_NODE_LOG_API_H
#define HM_NODE_LOG_API_H

#include "node/node.h"

/* Sets up node->log and its lock. `write` gets the node, and may be NULL. */
void log_api_init(struct hm_node *node, enum log_level level, void (*write)(void *node, enum log_level level, const char *id, const char *text));
/* Sets the timers that other threads' lines need. The loop calls it after each post_wake. */
void log_api_on_wake(struct hm_node *node);

#endif
