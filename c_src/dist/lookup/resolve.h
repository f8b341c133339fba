/*
 * dist/lookup/resolve: from the host part of a node name to addresses, without ever blocking the loop.
 *
 * Literals, "localhost" and the name of this machine are answered from here: for our own machine that is what /etc/hosts says,
 * then the loopback and every address of its interfaces, so that local nodes meet without DNS. Everything else is in
 * /etc/hosts, or is asked of the C library (dist/lookup/dns_libc.h), each family by itself. Respects dist->family. One thread.
 */
#ifndef HM_DIST_RESOLVE_H
#define HM_DIST_RESOLVE_H

#include "dist/connection/channel.h"
#include "net/address.h"

enum { ADDRESSES_MAX = 8 };

struct addresses {
    unsigned count;
    union address at[ADDRESSES_MAX];
};

/* One host's last answer, which may be empty. */
struct host_answer {
    struct addresses addresses;
    struct mono expiry; /* 0: none */
    int64_t lifetime_ms;
    int64_t empty_ms; /* the lifetime of the last answer, if that was empty */
};

struct dns;
struct resolve;

/* addresses: borrowed; none when there is no such host. */
typedef void resolve_done(void *arg, const struct addresses *addresses);

/* Never calls back before it returns; NULL without memory. Over when it has called back. */
struct resolve *resolve_open(struct dist *dist, const char *host, resolve_done *done, void *arg);
/* Takes that answer until it expires, and then renews it. Call it right after resolve_open. Borrows the answer until the end of the look-up. */
void resolve_reuse(struct resolve *resolve, struct host_answer *answer);
void resolve_cancel(struct resolve *resolve); /* NULL is allowed */

/* What stands behind the @ when nobody says it: this machine's name without its domain, or with it. HM_ESYSTEM with errno; HM_ENAME: it has no domain, and
 * host is without. Asks the C library, which may block: for a node's start, and for tools. */
int resolve_own_host(bool long_names, char *host, size_t capacity);
/* The part that needs no network. false: not one of the names above. */
bool resolve_local(const char *host, enum dist_family family, struct addresses *addresses);
/* The addresses that other programs find without DNS: a literal, localhost, or the entries of /etc/hosts. There may be none. */
void resolve_listed(const char *host, struct addresses *addresses);
/* What the node asks DNS with, made on first need; NULL without memory. */
struct dns *dist_dns(struct dist *dist);
/* The loopback addresses of this family. */
void resolve_loopback(enum dist_family family, struct addresses *addresses);
/* Adds one unless it is of another family, there already, or they are full. */
void addresses_add(struct addresses *addresses, enum dist_family family, const struct sockaddr *address);

#endif
