/*
 * node/old_mail: processes whose mail from before the end of a connection does not dial that node again (hm_no_redial).
 *
 * 'DOWN' and nodedown stand in line like any message. Who answers, forwards or monitors for what stands before them would undo a disconnect. So when a
 * connection ends, each such process with mail gets a mark behind it, and the peer keeps the marks until they are read. Without memory for one the
 * process dials, as on a BEAM. One thread.
 */
#ifndef HM_NODE_OLD_MAIL_H
#define HM_NODE_OLD_MAIL_H

#include "node/peers.h"

/* The connection has ended, and all who watch were told. */
void old_mail_mark(struct peer *peer);
/* Whether this process has not come to its mark yet. */
bool old_mail_is_left(struct peer *peer, hm_pid reader);

#endif
