/* dist/worker/call_request: reads one request from a call socket, without blocking. */
#ifndef HM_DIST_CALL_REQUEST_H
#define HM_DIST_CALL_REQUEST_H

#include "base/bytes.h"

enum { CALL_MAY_POLL = 1, CALL_MAY_MARK = 4, CALL_MUTES_CALLER = 8, CALL_BUFFER_BYTES = 16 * 1024 };

/* Starts zeroed. */
struct call_request {
    uint64_t received; /* bytes of the frame, with its head */
    uint32_t size;     /* of the body */
    uint8_t flags;
    uint64_t after;
    struct block *large; /* holds a body that does not fit into the buffer */
    uint8_t *large_body; /* within that block */
    uint8_t buffer[CALL_BUFFER_BYTES];
};

enum call_read { CALL_READ_NOTHING, CALL_READ_PART, CALL_READ_WHOLE, CALL_READ_END };

/* Reads once. CALL_READ_END stands for the end of file, an error or a malformed frame. */
enum call_read call_request_read(struct call_request *request, int fd, uint32_t max_bytes);
/* The body of a whole request. It may be only its start if it exceeds max_bytes, or if memory has run out. */
struct bytes call_request_body(const struct call_request *request);
/* Returns false if the body is not a spawn request. */
bool call_request_id(const struct call_request *request, uint64_t *id);
void call_request_reset(struct call_request *request);

#endif
