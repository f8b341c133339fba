/*
 * node/old_mail: stops a process from reconnecting while it handles messages that were queued before a disconnect (hm_no_redial).
 *
 * 'DOWN' and nodedown are queued like any message. Replying, forwarding or monitoring for an earlier message would undo the disconnect. So when a
 * connection closes, each such process with queued messages gets a marker after them. The peer keeps the markers until they are read. If a marker
 * cannot be allocated, the process reconnects, as on a BEAM. One thread.
 */
#ifndef HM_NODE_OLD_MAIL_H
#define HM_NODE_OLD_MAIL_H

#include "node/peers.h"

/* Call it after the connection has closed and all monitors were notified. */
void old_mail_mark(struct peer *peer);
/* Whether this process has not reached its marker yet. */
bool old_mail_is_left(struct peer *peer, hm_pid reader);
/* Logs and counts a message that is dropped for that reason. */
void old_mail_report_drop(struct peer *peer, hm_pid reader);

#endif
