/* net/openssl_version: what differs between OpenSSL 1.1 and 3. Version 1.1 allows renegotiation without an option. */
#ifndef HM_NET_OPENSSL_VERSION_H
#define HM_NET_OPENSSL_VERSION_H

#include <openssl/opensslv.h>

#ifndef OPENSSL_VERSION_MAJOR
#define OPENSSL_VERSION_MAJOR 1
#define OPENSSL_SHLIB_VERSION 1.1
#define SSL_OP_ALLOW_CLIENT_RENEGOTIATION 0
#define SSL_OP_IGNORE_UNEXPECTED_EOF 0
#endif

/* Without the system's openssl.cnf, OpenSSL 1.1 accepts certificates with SHA-1 or RSA-1024. */
#define TLS_LEAST_LEVEL (OPENSSL_VERSION_MAJOR < 3 ? 2 : 0)

#endif
