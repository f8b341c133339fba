/*
 * dist/lookup/dns: asks the DNS servers of this machine, or one that was named, without blocking the loop.
 *
 * c-ares asks, since libevent's resolver reads resolv.conf and hosts once and knows neither TCP nor SRV records, and the C library has no
 * portable call for records. No answer is cached, and no search list is used: dist/lookup/dns_libc.h looks up the names of hosts.
 * Each question goes to the servers that /etc/resolv.conf has by then. An answer that is too large for a datagram is asked for again over TCP;
 * where that does not get through, the part that fits is taken, and the outcome says so. One thread.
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
    DNS_ANSWERED,  /* with records, or with none: there is no such name, or it has no such records */
    DNS_TRUNCATED, /* some of the records */
    DNS_FAILED,    /* no server answers, or none can */
};

/* server: "10.0.0.53" or "10.0.0.53:5353"; NULL: those of this machine. HM_EINVAL, HM_ENOMEM. */
int dns_new(struct event_base *base, const char *server, struct dns **dns);
/* After the last question was answered or cancelled. NULL is allowed. */
void dns_free(struct dns *dns);
/* Created on first use and freed with dns. NULL without memory or file descriptors. */
struct dns_libc *dns_libc_of(struct dns *dns);

/* text: an address, or the target of an SRV record without the dot at its end; borrowed until it returns. May not cancel the question. */
typedef void dns_each(void *arg, const char *text);
typedef void dns_done(void *arg, enum dns_outcome outcome);

/* Keeps a copy of name. Never calls back before it returns; over when it calls done, each comes before that.
 * NULL without memory. */
struct dns_ask *dns_ask_open(struct dns *dns, const char *name, enum dns_type type, dns_each *each, dns_done *done, void *arg);
void dns_ask_cancel(struct dns_ask *ask); /* NULL is allowed */

bool dns_is_name(const char *name);
/* What /etc/hosts has for a name, at once. */
void dns_read_hosts(const char *name, dns_each *each, void *arg);

#endif
