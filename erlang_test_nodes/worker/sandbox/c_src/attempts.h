/*
 * The operations that worker_sandbox_SUITE attempts with and without a sandbox, on files, sockets and processes that it has set up.
 */
#ifndef ATTEMPTS_H
#define ATTEMPTS_H

enum { REQUEST_BYTES = 1024 };

/* request: "WHAT TARGET". Returns "ok", or the name of the errno. */
const char *attempt_here(const char *request);
const char *attempt_in_thread(const char *request);
/* A constructor attempts the requests in $TEST_ATTEMPTS ("|REQUEST|REQUEST..."). Returns their outcomes, each followed by a space. */
const char *attempts_of_constructor(void);

#endif
