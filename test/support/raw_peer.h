/*
 * A peer of side b, "golden@localhost", that the test simulates on a socket.
 */
#ifndef TEST_SUPPORT_RAW_PEER_H
#define TEST_SUPPORT_RAW_PEER_H

#include "support/dist_pair.h"

void raw_put(int fd, const void *bytes, size_t size);
/* Runs the pair until `size` bytes have arrived. */
void raw_take(struct pair *pair, int fd, uint8_t *bytes, size_t size);
/* Performs the handshake as the initiator, until b is up. `more` is sent in one piece with the proof, as can happen on the wire. */
void raw_greet(struct pair *pair, int fd, uint64_t flags, const void *more, size_t more_size);
/* Like raw_greet, on a new socket pair. Returns the peer's end. */
int raw_connect(struct pair *pair, uint64_t flags, const void *more, size_t more_size);

#endif
