/*
 * dist/lookup/dns: queries this machine's DNS servers, or a given one, without blocking the loop.
 *
 * It uses c-ares. libevent's resolver reads resolv.conf and hosts only once and supports neither TCP nor SRV records, and the C library has no
 * portable call for records. No answer is cached. dist/lookup/dns_libc.h looks up host names. Each query goes to the
 * servers that /etc/resolv.conf lists at that time. If an answer is too large for a datagram, the query is repeated over TCP. If that fails, the
 * truncated answer is used, and the outcome says so. One thread.
 */
#ifndef HM_DIST_DNS_H
#define HM_DIST_DNS_H

#include <stdbool.h>

struct dns;
struct dns_ask;
struct dns_libc;
struct event_base;

enum dns_type { DNS_A = 1, DNS_AAAA = 28, DNS_SRV = 33 };

enum dns_outcome {
    DNS_ANSWERED,  /* with or without records; none means that the name does not exist, or has no records of this type */
    DNS_TRUNCATED, /* some of the records */
    DNS_FAILED,    /* no server answers, or all answer with an error */
};

/* `server` is "10.0.0.53" or "10.0.0.53:5353", or NULL for this machine's servers. Returns HM_OK, HM_EINVAL or HM_ENOMEM. */
int dns_new(struct event_base *base, const char *server, struct dns **dns);
/* Call it after the last query was answered or cancelled. NULL is allowed. */
void dns_free(struct dns *dns);
/* Created on first use and freed with dns. NULL without memory or file descriptors. */
struct dns_libc *dns_libc_of(struct dns *dns);
/* The last answers of the C library. Lends them until dns_free. */
struct recent *dns_recent_of(struct dns *dns);

/* Receives an address, or the target of an SRV record without its final dot. `text` is valid only during the call. The callback must not cancel
 * the query. */
typedef void dns_each(void *arg, const char *text);
typedef void dns_done(void *arg, enum dns_outcome outcome);

/* Starts a query, and copies `name`. Never calls back before it returns. Calls `each` for the records, and then `done`, which ends the query.
 * Returns NULL if allocation fails. */
struct dns_ask *dns_ask_open(struct dns *dns, const char *name, enum dns_type type, dns_each *each, dns_done *done, void *arg);
/* Makes the query try the domains of /etc/resolv.conf too. Call it right after dns_ask_open. */
void dns_ask_use_search_list(struct dns_ask *ask);
void dns_ask_cancel(struct dns_ask *ask); /* NULL is allowed */

bool dns_is_name(const char *name);
/* Looks up a name in /etc/hosts, synchronously. */
void dns_read_hosts(const char *name, dns_each *each, void *arg);
/* Passes the first name of the alias's line in /etc/hosts to `found`, if there is such a line. */
void dns_read_canonical_name(const char *alias, dns_each *found, void *arg);

#endif
