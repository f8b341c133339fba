#include "net/tls_stream.h"

#include <event2/bufferevent.h>
#include <event2/bufferevent_ssl.h>
#include <stdio.h>
#include <stdlib.h>

#include <hermod/error.h>

#include "net/tls_private.h"

struct tls_stream {
    SSL *ssl;
    struct bufferevent *stream; /* NULL: taken. Alive as long as the one who took it keeps it */
    struct bufferevent *taken;
};

/* The one that goes with the libevent that the node is linked with. */
#if EVENT__NUMERIC_VERSION < 0x02020000
#define LIBRARY "event_openssl-2.1"
#define LIBRARY_VERSION "7"
#else
#define LIBRARY "event_openssl-2.2"
#define LIBRARY_VERSION "1"
#endif

#define FUNCTIONS(entry) entry(bufferevent_new, bufferevent_openssl_socket_new) entry(bufferevent_error, bufferevent_get_openssl_error)

static struct {
    FUNCTIONS(LAZY_FIELD)
} libevent;

/* A client uses the OpenSSL that libevent's library has loaded. For a prebuilt program, that may be another version than the one of net/tls.c. */
static struct tls_library library;

LAZY_LIBRARY(openssl, TLS_FUNCTIONS, .name = LIBRARY, .version = LIBRARY_VERSION, .package = "libevent-openssl-2.1-7");
#define library libevent
LAZY_LIBRARY(event_openssl, FUNCTIONS, .name = LIBRARY, .version = LIBRARY_VERSION, .package = "libevent-openssl-2.1-7");
#undef library

bool tls_stream_load(char *why, size_t capacity) {
    return lazy_load(&event_openssl, why, capacity) && lazy_load(&openssl, why, capacity);
}

/* Whatever is in the file is trusted, also an authority that another one has signed: as kubectl and curl have it. */
static bool expect(SSL *ssl, const char *host) {
    library.set_verify(ssl, SSL_VERIFY_PEER, NULL);
    return library.set_flags(library.parameters(ssl), X509_V_FLAG_PARTIAL_CHAIN) == 1 && tls_expect_host(&library, ssl, host, true);
}

static SSL *make_ssl(const char *host, const char *authorities, int *error, char *why, size_t capacity) {
    SSL *ssl = NULL;
    SSL_CTX *context = tls_context_new(&library);
    *error = HM_ENOMEM;
    snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
    if (!context)
        return NULL;
    library.clear_errors();
    if (library.context_authorities(context, authorities, NULL) != 1) {
        snprintf(why, capacity, "%.300s holds no certificate of an authority, or cannot be read", authorities);
        *error = HM_EINVAL;
    } else if ((ssl = library.ssl_new(context)) && !expect(ssl, host)) {
        library.ssl_free(ssl);
        ssl = NULL;
    }
    library.context_free(context);
    library.clear_errors();
    return ssl;
}

int tls_stream_open(struct event_base *base, const char *host, const char *authorities, struct tls_stream **result, char *why,
                    size_t capacity) {
    int error = HM_ENOMEM;
    if (!tls_stream_load(why, capacity))
        return HM_ESYSTEM;
    struct tls_stream *stream = calloc(1, sizeof *stream);
    SSL *ssl = stream ? make_ssl(host, authorities, &error, why, capacity) : NULL;
    if (!ssl) {
        free(stream);
        return error;
    }
    stream->stream = libevent.bufferevent_new(base, -1, ssl, BUFFEREVENT_SSL_CONNECTING,
                                              BEV_OPT_CLOSE_ON_FREE | BEV_OPT_DEFER_CALLBACKS);
    if (!stream->stream) {
        library.ssl_free(ssl);
        free(stream);
        snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
        return HM_ENOMEM;
    }
    /* The bufferevent frees it, and so do we: what was wrong is asked for when it may be gone. */
    library.ssl_hold(ssl);
    stream->ssl = ssl;
    *result = stream;
    return HM_OK;
}

struct bufferevent *tls_stream_accept(struct event_base *base, SSL *ssl) {
    struct bufferevent *stream = libevent.bufferevent_new(base, -1, ssl, BUFFEREVENT_SSL_ACCEPTING, BEV_OPT_CLOSE_ON_FREE);
    if (!stream)
        library.ssl_free(ssl);
    return stream;
}

struct bufferevent *tls_stream_take(struct tls_stream *stream) {
    stream->taken = stream->stream;
    stream->stream = NULL;
    return stream->taken;
}

/* Among OpenSSL's errors libevent keeps what SSL_get_error said: numbers of no library, which tell nothing. */
bool tls_stream_problem(struct tls_stream *stream, char *text, size_t capacity) {
    long verified = library.verified(stream->ssl);
    struct bufferevent *bufferevent = stream->stream ? stream->stream : stream->taken;
    unsigned long error = 0;
    if (verified != X509_V_OK) {
        snprintf(text, capacity, "its certificate is not accepted: %s", library.verify_text(verified));
        return true;
    }
    do
        error = libevent.bufferevent_error(bufferevent);
    while (error && ERR_GET_LIB(error) == 0);
    const char *reason = error ? library.error_text(error) : NULL;
    if (reason)
        snprintf(text, capacity, "TLS failed: %s", reason);
    return reason != NULL;
}

void tls_stream_close(struct tls_stream *stream) {
    if (!stream)
        return;
    if (stream->stream)
        bufferevent_free(stream->stream);
    library.ssl_free(stream->ssl);
    free(stream);
}
