/*
 * base/shared_page: the shared memory through which a VM calls its worker, and the worker's end of it. c_src/vm is the other end.
 *
 * The page holds one call at a time: first its request, then its answer. The VM waits for that answer only for a moment. Then it detaches, and the worker
 * sends the result over the connection, like that of any other call. A pipe wakes a worker that sleeps.
 *
 * A request is a frame of the worker's protocol, with its length. An answer is the payload of the result, followed by the numbers of the resources in it.
 */
#ifndef HM_BASE_SHARED_PAGE_H
#define HM_BASE_SHARED_PAGE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/platform_pause.h"

/* The VM sets this variable to two paths with a space between them. The watchdog opens them as the descriptors below. */
#define SHARED_PAGE_VARIABLE "HERMOD_SHARED_MEMORY"
enum { SHARED_PAGE_FD = 3, SHARED_WAKE_FD = 4 };

enum { SHARED_PAGE_BYTES = (1 << 20) + (64 << 10) };

enum shared_state {
    SHARED_REQUEST = 1, /* set by the VM */
    SHARED_RUNNING,
    SHARED_ANSWER,
    SHARED_DECLINED,    /* the result comes over the connection */
    SHARED_DETACHED = 8 /* a bit that the VM can add to any of these states */
};

struct shared_page { /* NOLINT(clang-analyzer-optin.performance.Padding): what each call writes has a cache line of its own */
    _Atomic uint32_t is_attached, is_sleeping;
    _Alignas(64) _Atomic uint32_t state;
    _Atomic uint32_t size, exports_size;
    _Atomic uint32_t answer_capacity;
    _Atomic int64_t request_ns; /* on the monotonic clock */
    uint8_t bytes[SHARED_PAGE_BYTES];
};

/* One round of a loop that waits for the other process. Reading the clock more often would slow down the other hyperthread of this core. */
static inline void shared_page_pause(const struct shared_page *page, uint32_t state) {
    enum { PAUSES = 32 };
    for (int i = 0; i < PAUSES && atomic_load_explicit(&page->state, memory_order_relaxed) == state; i++)
        platform_pause();
}

/* ---- the worker's end: one thread takes requests, and any thread answers ---- */

struct shared_end {
    struct shared_page *page;
    _Atomic int64_t finished_ns; /* when the last call ended */
    int spin_credit;
};

/* Maps SHARED_PAGE_FD, and closes it. Returns false on failure; the VM then uses only the connection. */
bool shared_end_attach(struct shared_end *end);

/*
 * Returns whether a request is waiting. With `may_spin` it busy-polls briefly, if that has recently paid off. After it has returned false, the VM writes
 * to SHARED_WAKE_FD with its next request.
 */
bool shared_end_await(struct shared_end *end, bool may_spin);
/* Empties the pipe. Returns false if the VM has closed it. */
bool shared_end_read_wake(void);
/* Call it after shared_end_await has returned true. Returns the frame without its length. The frame is valid until the call ends. */
struct bytes shared_end_take(struct shared_end *end);

/* A call ends with shared_end_answer or shared_end_decline. */

/* Returns where to write an answer of this size. Returns NULL if the answer does not fit or the VM has detached. */
uint8_t *shared_end_reserve(const struct shared_end *end, size_t size);
/* Returns false if the VM has detached meanwhile. The result must then go over the connection. */
bool shared_end_answer(struct shared_end *end, size_t payload_size, size_t exports_size);
void shared_end_decline(struct shared_end *end);

#endif
