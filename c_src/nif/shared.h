/*
 * nif/shared: calls that come through shared memory (base/shared_page.h). One thread waits for them, and runs them itself if the job limits allow that.
 */
#ifndef HM_NIF_SHARED_H
#define HM_NIF_SHARED_H

#include <stdbool.h>
#include <sys/uio.h>

#include "base/bytes.h"

/* Maps the page, if the watchdog has passed one, and starts the thread. Returns 0, or the error of pthread_create. */
int shared_start(void);
/* Answers the call that came through the page. Returns false if the result must go over the connection. */
bool shared_answer(const struct iovec parts[], size_t count, size_t skipped_bytes, struct bytes exports);
/* Makes the VM stop waiting for that call, because the worker needs the VM to answer a question. Any thread, at any time. */
void shared_interrupt(void);

#endif
