/* net/tls_private: what tls.c (certificates) and the files that carry a connection share: the functions of OpenSSL, and struct tls. */
#ifndef HM_NET_TLS_PRIVATE_H
#define HM_NET_TLS_PRIVATE_H

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include "base/alarms.h"
#include "base/lazy.h"
#include "net/openssl_version.h"
#include "net/tls.h"

enum { TLS_RECORD = SSL3_RT_MAX_PLAIN_LENGTH };

/* OpenSSL 4 deprecates the function that lends a store's objects. The one that copies them is not in every libssl.so.3. */
#define TLS_COPIES_OBJECTS (OPENSSL_VERSION_MAJOR >= 4)
#if TLS_COPIES_OBJECTS
#define TLS_STORE_OBJECTS(entry) entry(store_objects, X509_STORE_get1_objects)
#else
#define TLS_STORE_OBJECTS(entry) entry(store_objects, X509_STORE_get0_objects)
#endif

/* Of libssl; a look-up through its handle finds those of libcrypto, too. */
#define TLS_FUNCTIONS(entry)                                  \
    entry(method, TLS_method)                                 \
    entry(context_new, SSL_CTX_new)                           \
    entry(context_free, SSL_CTX_free)                         \
    entry(context_control, SSL_CTX_ctrl)                      \
    entry(context_options, SSL_CTX_set_options)               \
    entry(context_level, SSL_CTX_get_security_level)          \
    entry(context_set_level, SSL_CTX_set_security_level)      \
    entry(context_tickets, SSL_CTX_set_num_tickets)           \
    entry(context_password, SSL_CTX_set_default_passwd_cb)    \
    entry(context_certificate, SSL_CTX_use_certificate_chain_file) \
    entry(context_key, SSL_CTX_use_PrivateKey_file)           \
    entry(context_check_key, SSL_CTX_check_private_key)       \
    entry(context_authorities, SSL_CTX_load_verify_locations) \
    entry(context_own, SSL_CTX_get0_certificate)              \
    entry(context_store, SSL_CTX_get_cert_store)              \
    TLS_STORE_OBJECTS(entry)                                  \
    entry(store_flags, X509_STORE_set_flags)                  \
    entry(object_type, X509_OBJECT_get_type)                  \
    entry(object_free, X509_OBJECT_free)                      \
    entry(stack_free, OPENSSL_sk_free)                        \
    entry(stack_size, OPENSSL_sk_num)                         \
    entry(stack_value, OPENSSL_sk_value)                      \
    entry(not_before, X509_get0_notBefore)                    \
    entry(not_after, X509_get0_notAfter)                      \
    entry(read_time, ASN1_TIME_to_tm)                         \
    entry(key_usage, X509_get_extended_key_usage)             \
    entry(own, SSL_get_certificate)                           \
    entry(ssl_new, SSL_new)                                   \
    entry(ssl_free, SSL_free)                                 \
    entry(ssl_control, SSL_ctrl)                              \
    entry(ssl_hold, SSL_up_ref)                               \
    entry(set_bio, SSL_set_bio)                               \
    entry(set_verify, SSL_set_verify)                         \
    entry(set_accept, SSL_set_accept_state)                   \
    entry(set_read_ahead, SSL_set_read_ahead)                 \
    entry(set_connect, SSL_set_connect_state)                 \
    entry(parameters, SSL_get0_param)                         \
    entry(expect_name, X509_VERIFY_PARAM_set1_host)           \
    entry(expect_address, X509_VERIFY_PARAM_set1_ip_asc)      \
    entry(set_flags, X509_VERIFY_PARAM_set_flags)             \
    entry(read, SSL_read)                                     \
    entry(write, SSL_write)                                   \
    entry(shutdown, SSL_shutdown)                             \
    entry(has_pending, SSL_has_pending)                       \
    entry(in_init, SSL_in_init)                               \
    entry(version, SSL_get_version)                           \
    entry(get_error, SSL_get_error)                           \
    entry(verified, SSL_get_verify_result)                    \
    entry(verify_text, X509_verify_cert_error_string)         \
    entry(clear_errors, ERR_clear_error)                      \
    entry(last_error, ERR_peek_last_error)                    \
    entry(error_text, ERR_reason_error_string)                \
    entry(bio_index, BIO_get_new_index)                       \
    entry(bio_method_new, BIO_meth_new)                       \
    entry(bio_method_write, BIO_meth_set_write)               \
    entry(bio_method_read, BIO_meth_set_read)                 \
    entry(bio_method_control, BIO_meth_set_ctrl)              \
    entry(bio_new, BIO_new)                                   \
    entry(bio_set_init, BIO_set_init)                         \
    entry(bio_set_data, BIO_set_data)                         \
    entry(bio_data, BIO_get_data)                             \
    entry(bio_set_flags, BIO_set_flags)                       \
    entry(bio_clear_flags, BIO_clear_flags)

/* Filled by the first tls_new, and never changed afterwards. */
extern struct tls_library {
    TLS_FUNCTIONS(LAZY_FIELD)
} tls_library;

struct tls {
    SSL_CTX *context;
    struct tls_files files;
    struct stat read[3]; /* what the files were */
    struct mono failed;  /* when they last failed to load; 0: they are in use */
    int64_t next_warning_s; /* since 1970 */
    struct alarms *alarms;  /* NULL: not watched */
    struct alarm check;
    bool dialled, accepted;
    struct tls *client; /* has the certificate for dialling; NULL: the same as for accepting */
    char *peer_name;    /* NULL: the host of each dialled node */
    const struct log *log;
    unsigned char record[TLS_RECORD]; /* what is written as one lies here together */
};

/* One end of a new connection, which checks whom it has to. NULL without memory. */
SSL *tls_end(struct tls *tls, bool accepts);
/* A context for TLS 1.2 and later. NULL without memory. */
SSL_CTX *tls_context_new(const struct tls_library *library);
/* Names the host that is dialled. check: its certificate must have that name or address. */
bool tls_expect_host(const struct tls_library *library, SSL *ssl, const char *host, bool check);

#endif
