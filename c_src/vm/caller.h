/*
 * vm/caller: the VM's end of base/shared_page.h. It moves bytes, and does not interpret terms. One thread at a time uses a caller.
 *
 * The worker can change the page at any moment. So each value is read once and checked, and an answer is copied before it is inspected.
 */
#ifndef HM_VM_CALLER_H
#define HM_VM_CALLER_H

#include "base/shared_page.h"

struct caller {
    struct shared_page *page;
    int page_fd, wake_fds[2]; /* -1: closed */
    uint32_t answer_capacity;
    int spin_credit;
    unsigned calls_without_spin;
};

struct answer_sizes {
    size_t payload, exports;
};

/* Returns 0 or an errno. The size of the page is sealed, so that the worker can't cause SIGBUS here. */
int caller_open(struct caller *caller);
/* Closes the descriptors that the worker has opened by now. Returns whether it has mapped the page. */
bool caller_confirm(struct caller *caller);
void caller_close(struct caller *caller);

/* Sends the request that is in page->bytes. Both sizes must be at most SHARED_PAGE_BYTES. */
void caller_send(struct caller *caller, size_t size, size_t answer_capacity);
/* Waits at most limit_ns, and not at all if waiting has not paid off recently. Returns false if there is no answer; a working worker then sends the result
 * over the connection. */
bool caller_await(struct caller *caller, int64_t limit_ns, struct answer_sizes *sizes);

/* Whether the bytes contain one of the node names. Each name has one @. */
bool caller_finds_node(struct bytes bytes, const struct bytes names[], size_t count);

#endif
