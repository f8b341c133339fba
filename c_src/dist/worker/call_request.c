#include "dist/worker/call_request.h"

#include <errno.h>
#include <sys/socket.h>

#include "etf/check.h"

enum { LENGTH_BYTES = 4, HEAD_BYTES = LENGTH_BYTES + 1 + 8, SKIP_BYTES = 64 * 1024 };

static __attribute__((cold, noinline)) ssize_t request_skip(int fd) {
    uint8_t ignored[SKIP_BYTES];
    return recv(fd, ignored, sizeof ignored, 0);
}

static ssize_t request_receive(struct call_request *request, int fd) {
    if (request->large) {
        size_t filled = request->received - HEAD_BYTES;
        return recv(fd, request->large_body + filled, request->size - filled, 0);
    }
    if (request->received >= CALL_BUFFER_BYTES)
        return request_skip(fd);
    return recv(fd, request->buffer + request->received, CALL_BUFFER_BYTES - request->received, 0);
}

/* The high bits of the flags give the body's address modulo 16 at which its largest binary is aligned. */
static void request_begin_large(struct call_request *request) {
    enum { ALIGNMENT = 16 };
    size_t capacity;
    if (__builtin_add_overflow(request->size, ALIGNMENT - 1, &capacity))
        return;
    request->large = block_new(capacity);
    if (!request->large)
        return;
    uintptr_t shift = request->flags >> 4;
    request->large_body = request->large->at + (shift - (uintptr_t)request->large->at) % ALIGNMENT;
    memcpy(request->large_body, request->buffer + HEAD_BYTES, request->received - HEAD_BYTES);
}

static bool request_read_head(struct call_request *request, uint32_t max_bytes) {
    uint32_t length = get_be32(request->buffer);
    if (length < HEAD_BYTES - LENGTH_BYTES)
        return false;
    request->size = length - (HEAD_BYTES - LENGTH_BYTES);
    request->flags = request->buffer[LENGTH_BYTES];
    request->after = get_be64(request->buffer + LENGTH_BYTES + 1);
    if (request->size > CALL_BUFFER_BYTES - HEAD_BYTES && request->size <= max_bytes)
        request_begin_large(request);
    return true;
}

enum call_read call_request_read(struct call_request *request, int fd, uint32_t max_bytes) {
    bool had_head = request->received >= HEAD_BYTES;
    ssize_t count = request_receive(request, fd);
    if (count <= 0)
        return count < 0 && (errno == EAGAIN || errno == EINTR) ? CALL_READ_NOTHING : CALL_READ_END;
    request->received += (size_t)count;
    if (request->received < HEAD_BYTES)
        return CALL_READ_PART;
    if (!had_head && !request_read_head(request, max_bytes))
        return CALL_READ_END;
    if (request->received - HEAD_BYTES > request->size) /* the VM has not waited for the answer */
        return CALL_READ_END;
    return request->received - HEAD_BYTES == request->size ? CALL_READ_WHOLE : CALL_READ_PART;
}

struct bytes call_request_body(const struct call_request *request) {
    size_t most = CALL_BUFFER_BYTES - HEAD_BYTES;
    if (request->large)
        return bytes_of(request->large_body, request->size);
    return bytes_of(request->buffer + HEAD_BYTES, request->size < most ? request->size : most);
}

bool call_request_id(const struct call_request *request, uint64_t *id) {
    /* Pass-through, the version, a tuple of six, SPAWN_REQUEST. The reference follows, and ends with the id. */
    static const uint8_t START[] = {112, 131, 104, 6, 97, 29};
    struct reader body = reader_of(call_request_body(request));
    if (!bytes_equal(reader_bytes(&body, sizeof START), bytes_of(START, sizeof START)))
        return false;
    struct bytes rest = reader_rest(&body);
    size_t size;
    if (check_term(rest, NULL, &size) != 0 || size < sizeof *id)
        return false;
    *id = get_be64(rest.at + size - sizeof *id);
    return true;
}

void call_request_reset(struct call_request *request) {
    block_release(request->large);
    request->large = NULL;
    request->received = 0;
}
