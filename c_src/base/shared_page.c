#include "base/shared_page.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"

/* The worker busy-polls while most of the VM's requests have arrived within SPIN_NS. If both share a processor, polling delays the VM's requests, so the
 * worker stops polling. */
enum { SPIN_NS = 40 * 1000, MAX_CREDIT = 8, LENGTH_BYTES = 4 };

bool shared_end_attach(struct shared_end *end) {
    void *page = mmap(NULL, sizeof *end->page, PROT_READ | PROT_WRITE, MAP_SHARED, SHARED_PAGE_FD, 0);
    close(SHARED_PAGE_FD);
    if (page == MAP_FAILED) {
        close(SHARED_WAKE_FD);
        return false;
    }
    fcntl(SHARED_WAKE_FD, F_SETFD, FD_CLOEXEC);
    end->page = page;
    end->page->is_sleeping = true;
    end->page->is_attached = true;
    return true;
}

static bool is_request(uint32_t state) {
    return (state & ~(uint32_t)SHARED_DETACHED) == SHARED_REQUEST;
}

bool shared_end_await(struct shared_end *end, bool may_spin) {
    int64_t until_ns = end->finished_ns + SPIN_NS;
    uint32_t state;
    while (!is_request(state = end->page->state) && may_spin && end->spin_credit > 0 && mono_now().ns < until_ns)
        shared_page_pause(end->page, state);
    if (is_request(state))
        return true;
    end->page->is_sleeping = true;
    return is_request(end->page->state); /* the VM may have read is_sleeping just before it was set */
}

bool shared_end_read_wake(void) {
    char bytes[64];
    ssize_t size = read(SHARED_WAKE_FD, bytes, sizeof bytes);
    return size > 0 || (size < 0 && (errno == EAGAIN || errno == EINTR));
}

struct bytes shared_end_take(struct shared_end *end) {
    struct shared_page *page = end->page;
    if (page->is_sleeping)
        page->is_sleeping = false;
    if (page->request_ns - end->finished_ns < SPIN_NS)
        end->spin_credit += end->spin_credit < MAX_CREDIT;
    else
        end->spin_credit -= end->spin_credit > 0;
    page->state += SHARED_RUNNING - SHARED_REQUEST;
    return bytes_of(page->bytes + LENGTH_BYTES, page->size - LENGTH_BYTES);
}

uint8_t *shared_end_reserve(const struct shared_end *end, size_t size) {
    return end->page->state == SHARED_RUNNING && size <= end->page->answer_capacity ? end->page->bytes : NULL;
}

static bool finish(struct shared_end *end, enum shared_state state) {
    uint32_t running = SHARED_RUNNING;
    atomic_store_explicit(&end->finished_ns, mono_now().ns, memory_order_relaxed);
    return atomic_compare_exchange_strong(&end->page->state, &running, state);
}

bool shared_end_answer(struct shared_end *end, size_t payload_size, size_t exports_size) {
    atomic_store_explicit(&end->page->size, (uint32_t)payload_size, memory_order_relaxed);
    atomic_store_explicit(&end->page->exports_size, (uint32_t)exports_size, memory_order_relaxed);
    return finish(end, SHARED_ANSWER);
}

void shared_end_decline(struct shared_end *end) {
    finish(end, SHARED_DECLINED);
}
