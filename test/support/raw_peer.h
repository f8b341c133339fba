/*
 * A peer of side b that the test plays on a socket: "golden@localhost".
 */
#ifndef TEST_SUPPORT_RAW_PEER_H
#define TEST_SUPPORT_RAW_PEER_H

#include "support/dist_pair.h"

void raw_put(int fd, const void *bytes, size_t size);
/* Lets the pair go on until so many bytes have come. */
void raw_take(struct pair *pair, int fd, uint8_t *bytes, size_t size);
/* Plays the initiator until b is up; `more` follows the proof in one piece, as it may on the wire. */
void raw_greet(struct pair *pair, int fd, uint64_t flags, const void *more, size_t more_size);
/* The same on a socket pair, of which it returns the peer's end. */
int raw_connect(struct pair *pair, uint64_t flags, const void *more, size_t more_size);

#endif
