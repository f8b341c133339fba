/*
 * dist/flow/read_size: how many bytes a BEAM should read from us at once.
 *
 * Each read costs it a poll and four system calls, and a frame that is larger than its buffer takes two. So messages of some KiB up to some hundred come
 * two to three times as fast into a buffer that holds several. But a BEAM delivers all that it has read in one go: with that buffer full of small messages
 * its calls to other nodes take over 20 times as long. And the largest gain nothing. So the buffer is wide only while messages of middle size come fast.
 *
 * Pure: time is given. One for each channel, all zero at first.
 */
#ifndef HM_DIST_READ_SIZE_H
#define HM_DIST_READ_SIZE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

enum {
    READ_SIZE_NARROW = 9216, /* the buffer of OTP 29 */
    READ_SIZE_WIDE = 272 * 1024,
    READ_SIZE_MIDDLE = 192 * 1024, /* the largest message of middle size */
    READ_SIZE_WINDOW_BYTES = 1024 * 1024,
    READ_SIZE_WINDOW_MESSAGES = 512, /* more of them in a window are small ones */
    READ_SIZE_REST_MS = 1000,
};

struct read_size {
    size_t bytes, middle_bytes, messages; /* of the window */
    struct mono window_start;
    struct mono narrow_until; /* changes cost the BEAM, too */
    struct mono wide_until;   /* unless more of middle size comes */
    bool is_wide;
};

/* A message with a payload of this size is sent. */
static inline void read_size_count(struct read_size *read, size_t size) {
    read->messages++;
    read->bytes += size;
    read->middle_bytes += size <= READ_SIZE_MIDDLE ? size : 0;
}
/* Whether enough was sent to be worth a look at the clock. */
static inline bool read_size_is_due(const struct read_size *read) {
    return read->bytes >= READ_SIZE_WINDOW_BYTES || read->messages >= READ_SIZE_WINDOW_MESSAGES;
}
static inline int read_size_bytes(const struct read_size *read) {
    return read->is_wide ? READ_SIZE_WIDE : READ_SIZE_NARROW;
}
/* When it is due, and at wide_until. true: the size is another one now. */
bool read_size_judge(struct read_size *read, struct mono now);

#endif
