/*
 * net/tls: what a node needs to speak TLS with other nodes, as `erl -proto_dist inet_tls' does: its certificate, and whose it accepts.
 *
 * A connection begins with the handshake of TLS; then come the same bytes as without (lib/ssl/src/inet_tls_dist.erl). TLS 1.2 and later. OpenSSL is
 * loaded by the first tls_new, so nodes without TLS do without its memory. A file that was replaced is read again for the next connection. One thread.
 */
#ifndef HM_NET_TLS_H
#define HM_NET_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct alarms;
struct log;
struct ssl_st;
struct tls;

/* Files in PEM format. */
struct tls_files {
    const char *certificate; /* with the chain behind it; NULL: none, for who only dials */
    const char *key;         /* NULL: it is in the same file */
    const char *authorities; /* who may have signed the certificates of others; NULL: nobody's is checked */
};

/* Keeps a copy of files, borrows log. dialled: nodes that we dial have to show a certificate for the host in their name; accepted: those that dial us
 * one of any name. HM_ESYSTEM (no OpenSSL, or a file cannot be read), HM_EINVAL (what is in one), HM_ENOMEM; why gets a sentence. */
int tls_new(const struct tls_files *files, bool dialled, bool accepted, const struct log *log, struct tls **tls, char *why, size_t capacity);
void tls_free(struct tls *tls); /* NULL is allowed. When its connections are closed */

/* Dials with another certificate. Call it once, before the first connection. key may be NULL. Errors as in tls_new. */
int tls_set_client(struct tls *tls, const char *certificate, const char *key, char *why, size_t capacity);
/* Expects this name or address, instead of the host, in the certificates of dialled nodes. Call it once. Keeps a copy. HM_EINVAL, HM_ENOMEM. */
int tls_set_peer_name(struct tls *tls, const char *name, char *why, size_t capacity);

/* Checks the files and their expiry every minute. The log warns daily, from two weeks before a certificate expires. Borrows alarms until
 * tls_unwatch or tls_free. Both functions allow a tls of NULL. */
void tls_watch(struct tls *tls, struct alarms *alarms);
void tls_unwatch(struct tls *tls);

/* When the certificate for the next connection expires, in seconds since 1970; 0: there is none. Reads files that have changed. */
int64_t tls_expiry(struct tls *tls);
/* The same for the certificate of tls_set_client. */
int64_t tls_client_expiry(const struct tls *tls);

/* The server's end of a connection, for who carries its bytes in another way than transport_tls.c (libevent): an SSL of OpenSSL, the caller's. NULL without
 * memory. */
struct ssl_st *tls_accept(struct tls *tls);
/* Sends close_notify, by which TLS tells a complete output from a cut one (RFC 8446, section 6.1). Call it only when all output has been written. */
void tls_end_output(struct ssl_st *ssl);

#endif
