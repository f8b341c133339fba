/*
 * node/ready: who waits until a peer may be sent to again: hm_when_ready, hm_when_room.
 *
 * Owns each wait, in a list of its peer. A wait is the message that its process will get, so that telling cannot fail. One thread.
 */
#ifndef HM_NODE_READY_H
#define HM_NODE_READY_H

#include "node/peers.h"

/* Less waits for the peer now, or it is gone. */
void ready_tell(struct peer *peer);
/* It has room, or is gone. */
void ready_tell_room(struct peer *peer);

#endif
