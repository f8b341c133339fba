#include "vm/caller.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"

/* A successful wait earns one credit, and a failed wait costs more. Without credit, only one call in TRY_EVERY waits. */
enum { MAX_CREDIT = 16, FAILURE_COST = 2, TRY_EVERY = 16 };

static void close_fd(int *fd) {
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

int caller_open(struct caller *caller) {
    *caller = (struct caller){.page_fd = memfd_create("hermod", MFD_CLOEXEC | MFD_ALLOW_SEALING), .wake_fds = {-1, -1}, .spin_credit = MAX_CREDIT};
    void *page = MAP_FAILED;
    if (caller->page_fd >= 0 && ftruncate(caller->page_fd, sizeof *caller->page) == 0 &&
        fcntl(caller->page_fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0 && pipe2(caller->wake_fds, O_CLOEXEC | O_NONBLOCK) == 0)
        page = mmap(NULL, sizeof *caller->page, PROT_READ | PROT_WRITE, MAP_SHARED, caller->page_fd, 0);
    if (page != MAP_FAILED) {
        caller->page = page;
        return 0;
    }
    int error = errno;
    caller_close(caller);
    return error;
}

bool caller_confirm(struct caller *caller) {
    close_fd(&caller->page_fd);
    close_fd(&caller->wake_fds[0]);
    return caller->page->is_attached;
}

void caller_close(struct caller *caller) {
    if (caller->page)
        munmap(caller->page, sizeof *caller->page);
    caller->page = NULL;
    close_fd(&caller->page_fd);
    close_fd(&caller->wake_fds[0]);
    close_fd(&caller->wake_fds[1]);
}

/* The worker has its own open file for the pipe, so it cannot make this write block. The VM ignores SIGPIPE. */
void caller_send(struct caller *caller, size_t size, size_t answer_capacity) {
    struct shared_page *page = caller->page;
    caller->answer_capacity = (uint32_t)answer_capacity;
    atomic_store_explicit(&page->size, (uint32_t)size, memory_order_relaxed);
    atomic_store_explicit(&page->answer_capacity, caller->answer_capacity, memory_order_relaxed);
    atomic_store_explicit(&page->request_ns, mono_now().ns, memory_order_relaxed);
    page->state = SHARED_REQUEST;
    if (page->is_sleeping && atomic_exchange(&page->is_sleeping, false))
        (void)!write(caller->wake_fds[1], "", 1);
}

static bool is_under_way(uint32_t state) {
    return state == SHARED_REQUEST || state == SHARED_RUNNING;
}

static uint32_t spin(struct caller *caller, int64_t limit_ns) {
    int64_t until_ns = mono_now().ns + limit_ns;
    uint32_t state;
    while (is_under_way(state = caller->page->state) && mono_now().ns < until_ns)
        shared_page_pause(caller->page, state);
    if (is_under_way(state))
        caller->spin_credit = caller->spin_credit > FAILURE_COST ? caller->spin_credit - FAILURE_COST : 0;
    else
        caller->spin_credit += caller->spin_credit < MAX_CREDIT;
    return state;
}

bool caller_await(struct caller *caller, int64_t limit_ns, struct answer_sizes *sizes) {
    struct shared_page *page = caller->page;
    bool spins = caller->spin_credit > 0 || ++caller->calls_without_spin % TRY_EVERY == 0;
    if ((!spins || spin(caller, limit_ns) != SHARED_ANSWER) && atomic_fetch_or(&page->state, SHARED_DETACHED) != SHARED_ANSWER)
        return false;
    *sizes = (struct answer_sizes){page->size, page->exports_size};
    if ((uint64_t)sizes->payload + sizes->exports > caller->answer_capacity)
        *sizes = (struct answer_sizes){0}; /* an empty answer is malformed, which ends the worker */
    return true;
}

bool caller_finds_node(struct bytes bytes, const struct bytes names[], size_t count) {
    const uint8_t *end = bytes.at + bytes.size;
    for (const uint8_t *sign = bytes.at; (sign = memchr(sign, '@', (size_t)(end - sign))); sign++) {
        for (size_t i = 0; i < count; i++) {
            size_t before = (size_t)((const uint8_t *)memchr(names[i].at, '@', names[i].size) - names[i].at);
            if ((size_t)(sign - bytes.at) >= before && (size_t)(end - sign) >= names[i].size - before && memcmp(sign - before, names[i].at, names[i].size) == 0)
                return true;
        }
    }
    return false;
}
