#include "nif/shared.h"

#include <poll.h>

#include "worker/child_crash.h"
#include "worker/child_life.h"
#include "base/shared_page.h"
#include "nif/calls.h"
#include "nif/fatal.h"

static struct shared_end end;

/* The request is copied, because the answer overwrites it. */
static void serve(void) {
    struct bytes request = shared_end_take(&end);
    struct link_frame frame = {.memory = counted_bytes_new(request.size)};
    if (!frame.memory)
        nif_fatal("out of memory for a frame of %zu bytes", request.size);
    frame.rest = reader_of(bytes_of(memcpy(frame.memory->bytes, request.at, request.size), request.size));
    reader_u8(&frame.rest); /* skip the frame's type, which is always a call */
    struct job *job = calls_new_job(&frame, true);
    counted_release(&frame.memory->counted);
    jobs_run(job);
}

static void *shared_thread(void *unused) {
    child_crash_watch_thread();
    do {
        while (shared_end_await(&end, true))
            serve();
        poll(&(struct pollfd){.fd = SHARED_WAKE_FD, .events = POLLIN}, 1, -1);
    } while (shared_end_read_wake());
    return unused;
}

int shared_start(void) {
    pthread_t thread;
    return child_life_attach(&end) ? jobs_create_thread(&thread, 0, shared_thread, NULL) : 0;
}

bool shared_answer(const struct iovec parts[], size_t count, size_t skipped_bytes, struct bytes exports) {
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].iov_len;
    size -= skipped_bytes;
    uint8_t *to = shared_end_reserve(&end, size + exports.size);
    if (!to) {
        shared_end_decline(&end);
        return false;
    }
    for (size_t i = 0; i < count; i++, skipped_bytes = 0) {
        memcpy(to, (const uint8_t *)parts[i].iov_base + skipped_bytes, parts[i].iov_len - skipped_bytes);
        to += parts[i].iov_len - skipped_bytes;
    }
    if (exports.size)
        memcpy(to, exports.at, exports.size);
    return shared_end_answer(&end, size, exports.size);
}

void shared_interrupt(void) {
    if (end.page)
        shared_end_decline(&end);
}
