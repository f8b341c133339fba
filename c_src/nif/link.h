/*
 * nif/link: frames to and from the VM. README.md has the protocol.
 *
 * Any thread writes, and a frame is written whole. One thread at a time reads, and takes no lock that a writer holds.
 */
#ifndef HM_NIF_LINK_H
#define HM_NIF_LINK_H

#include "base/bytes.h"
#include "nif/terms/terms.h"

enum link_operation { LINK_RESULT = 100, LINK_QUESTION = 101 };

/* Takes ownership of the blocking socket. */
void link_open(int fd);
/* Shuts down both directions, so that the reader sees end of file. Returns false if there is no connection yet. */
bool link_shut_down(void);

/* Blocks until the frame is written. Exports the resources in the payload. Does nothing when the VM is gone. */
void link_write(enum link_operation operation, uint64_t id, ERL_NIF_TERM payload);

/* Like link_write, for the result of a call. If the call came through shared memory and the VM is still waiting, the result goes there. */
void link_answer(uint64_t id, ERL_NIF_TERM payload, bool is_shared);

struct link_frame {
    struct counted_bytes *memory; /* the caller releases it */
    struct reader rest;
};

/* Blocks until a frame has arrived. Returns false if the VM is gone. */
bool link_read(struct link_frame *frame);
/* Decodes the next term of the frame. Handles in it become resources. */
ERL_NIF_TERM link_take_term(struct link_frame *frame, ErlNifEnv *env);

#endif
