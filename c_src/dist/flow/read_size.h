/*
 * dist/flow/read_size: decides how many bytes a BEAM should read from us at once.
 *
 * Each read costs the BEAM a poll and four system calls, and a frame larger than its buffer takes two reads. So medium messages, from a few KiB to
 * a few hundred KiB, arrive two to three times as fast if the buffer holds several. But a BEAM delivers everything from one read at once. With a
 * large buffer full of small messages, its calls to other nodes take over 20 times as long. The largest messages gain nothing. So the buffer is
 * large only while medium messages arrive at a high rate.
 *
 * Pure: the caller passes the time. There is one for each channel, zeroed at first.
 */
#ifndef HM_DIST_READ_SIZE_H
#define HM_DIST_READ_SIZE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

enum {
    READ_SIZE_NARROW = 9216, /* the buffer of OTP 29 */
    READ_SIZE_WIDE = 272 * 1024,
    READ_SIZE_MIDDLE = 192 * 1024, /* the largest medium message */
    READ_SIZE_WINDOW_BYTES = 1024 * 1024,
    READ_SIZE_WINDOW_MESSAGES = 512, /* a window with more messages counts as small messages */
    READ_SIZE_REST_MS = 1000,
};

struct read_size {
    size_t bytes, middle_bytes, messages; /* counted in the current window */
    struct mono window_start;
    struct mono narrow_until; /* the buffer stays small until then, because each change costs the BEAM time */
    struct mono wide_until;   /* the buffer stays large until then, or longer if more medium messages follow */
    bool is_wide;
};

/* Counts a sent message with a payload of this size. */
static inline void read_size_count(struct read_size *read, size_t size) {
    read->messages++;
    read->bytes += size;
    read->middle_bytes += size <= READ_SIZE_MIDDLE ? size : 0;
}
/* Whether enough was sent to justify reading the clock. */
static inline bool read_size_is_due(const struct read_size *read) {
    return read->bytes >= READ_SIZE_WINDOW_BYTES || read->messages >= READ_SIZE_WINDOW_MESSAGES;
}
static inline int read_size_bytes(const struct read_size *read) {
    return read->is_wide ? READ_SIZE_WIDE : READ_SIZE_NARROW;
}
/* Call it when read_size_is_due, and at wide_until. Returns true if the size has changed. */
bool read_size_judge(struct read_size *read, struct mono now);

#endif
