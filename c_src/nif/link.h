/*
 * nif/link: the connection to the VM. README.md has the protocol.
 *
 * Any thread writes, and a frame is written whole. One thread reads, and takes no lock that a writer holds.
 * The link counts the bytes in each direction. These offsets order its frames with those of the call sockets.
 */
#ifndef HM_NIF_LINK_H
#define HM_NIF_LINK_H

#include "nif/frames.h"

enum link_operation { LINK_RESULT = 100, LINK_QUESTION = 101 };

/* Takes ownership of the blocking socket. */
void link_open(int fd);
/* Makes the reader see the end of file. Returns false if there is no connection yet. */
bool link_shut_down(void);
/* Closes the socket and clears the offsets. The reader must have returned. */
void link_reset(void);

/* Takes the frame, and blocks until it is written or the VM is gone. */
void link_write(enum link_operation operation, uint64_t id, struct out_frame *payload);
/* Like link_write, for a question that the VM has to handle before all later answers to calls. */
void link_write_ordered(uint64_t id, struct out_frame *payload);
/* Returns the offset at which the last such frame ends. */
uint64_t link_ordered_offset(void);

/* Lends each frame to `handle`, which must not wait for the VM. Returns when the VM is gone. */
void link_read_all(void (*handle)(struct in_frame *frame));
/* Blocks until the frames up to this offset have been handled. */
void link_await(uint64_t offset);

#endif
