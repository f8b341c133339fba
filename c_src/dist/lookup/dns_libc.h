/*
 * dist/lookup/dns_libc: looks up a host with the C library's getaddrinfo, on threads, so that the loop never waits.
 *
 * Only the C library knows all the ways in which this machine finds hosts: nsswitch.conf, search lists, a Mac's resolver. Its calls cannot be
 * interrupted, so nobody waits for a thread: a cancelled look-up runs to its end, and its result is dropped. Queries for the same host and family share a
 * look-up that is in progress. No result is cached. All functions and callbacks belong to the loop's thread.
 */
#ifndef HM_DIST_DNS_LIBC_H
#define HM_DIST_DNS_LIBC_H

struct addrinfo;
struct dns_libc;
struct dns_libc_ask;
struct event_base;

enum { DNS_LIBC_THREADS = 64 }; /* further look-ups are queued */

/* NULL without memory or file descriptors. */
struct dns_libc *dns_libc_new(struct event_base *base);
/* Call it after the last query was answered or cancelled. It does not block. NULL is allowed. */
void dns_libc_free(struct dns_libc *libc);

/* found: borrowed; NULL if the host has no address or the look-up failed. */
typedef void dns_libc_done(void *arg, const struct addrinfo *found);

/* `family` is AF_INET or AF_INET6. Copies `host`. Never calls back before it returns; the call of `done` ends the query. Returns NULL when out of memory. */
struct dns_libc_ask *dns_libc_ask_open(struct dns_libc *libc, const char *host, int family, dns_libc_done *done, void *arg);
void dns_libc_ask_cancel(struct dns_libc_ask *ask); /* NULL is allowed */

#endif
