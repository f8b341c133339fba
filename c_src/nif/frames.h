/*
 * nif/frames: reads and writes frames of terms on a blocking socket. Each frame begins with a 4-byte length.
 *
 * The connection and the call sockets use it. It does not know what frames mean, and locks no socket.
 */
#ifndef HM_NIF_FRAMES_H
#define HM_NIF_FRAMES_H

#include "base/bytes.h"
#include "nif/exports.h"

enum { FRAME_LENGTH_BYTES = 4, FRAME_HEAD_MAX_BYTES = 20, FRAME_INPUT_BYTES = 32 * 1024 };

struct frame_input {
    int fd;
    size_t begin, end;
    uint8_t bytes[FRAME_INPUT_BYTES];
};

struct in_frame {
    struct counted_bytes *memory;
    struct reader rest;
};

/* Borrows the socket. */
void frame_input_init(struct frame_input *input, int fd);
/* Returns whether bytes or the end of file have arrived. It does not block. */
bool frame_input_poll(struct frame_input *input);

/* Blocks until a frame has arrived. Returns false at the end of file, and drops an incomplete frame.
 * `place` may be NULL. It gets the frame's first byte, and returns the address modulo 16 for that byte. */
bool in_frame_read(struct in_frame *frame, struct frame_input *input, size_t (*place)(uint8_t first));
/* Decodes the next term of the frame. Handles in it become resources. */
ERL_NIF_TERM in_frame_take_term(struct in_frame *frame, ErlNifEnv *env);
void in_frame_fini(struct in_frame *frame);

struct out_frame {
    struct term_encoder encoder; /* its size includes space for the length and the largest head */
};

/* Encodes the term, and borrows it until the frame is written. The caller owns the returned list. */
struct exports out_frame_init(struct out_frame *frame, ERL_NIF_TERM term);
/* Writes the length, the head and the term, and frees the frame's memory. Returns the size of all three.
 * If writing fails, it shuts the socket down, so that its reader sees the end of file. */
size_t out_frame_write(struct out_frame *frame, int fd, struct bytes head);

#endif
