/*
 * http/thread: runs the HTTP server on a thread of its own, so that the status page works while a function holds the node's thread.
 *
 * Owns that thread, its event loop and the server, whose token and limits apply as always. All content except the page itself still comes from the
 * node's thread. So /health and /metrics answer only while the node's loop runs. For a status that is overdue, the owner can supply a substitute.
 * Call all functions on the node's thread.
 */
#ifndef HM_HTTP_THREAD_H
#define HM_HTTP_THREAD_H

#include "http/server.h"

struct http_thread;

struct http_thread_content {
    /* Runs on the node's thread. http_thread_give follows, now or later. */
    void (*ask)(void *arg, enum http_route route, const char *search);
    /* Runs on the server's thread, twice a second while somebody waits for the status. Returns a status for all of them, or NULL to let them wait. */
    struct block *(*substitute)(void *arg);
    void *arg;
};

struct http_thread_numbers {
    struct http_counters counters;
    int64_t certificate_expiry; /* as from tls_expiry */
};

/* options->base is the node's loop, and options->content is ignored. The log and the TLS belong to the new thread until close.
 * Errors as in http_server_open. */
int http_thread_open(const struct http_options *options, const struct http_thread_content *content, struct http_thread **thread, char *why, size_t capacity);
/* NULL is allowed. Ends all connections. */
void http_thread_close(struct http_thread *thread);

/* As http_server_give, but takes the body, which nobody else may hold. */
void http_thread_give(struct http_thread *thread, enum http_route route, const char *search, int error, struct block *body);
struct http_thread_numbers http_thread_numbers(struct http_thread *thread);

#endif
