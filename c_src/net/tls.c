#include "net/tls_private.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <hermod/error.h>

#include "base/log.h"
#include "base/platform.h"

enum { DAY_S = 24 * 3600, WARN_DAYS = 14, CHECK_MS = 60000, RETRY_MS = 1000, DATE_BYTES = 32 };

struct tls_library tls_library;

#define library tls_library
LAZY_LIBRARY(libssl, TLS_FUNCTIONS, .name = "ssl", .version = LAZY_TEXT(OPENSSL_SHLIB_VERSION), .package = "libssl3");
#undef library

SSL_CTX *tls_context_new(const struct tls_library *library) {
    SSL_CTX *context = library->context_new(library->method());
    if (!context)
        return NULL;
    library->context_control(context, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_2_VERSION, NULL);
    if (library->context_level(context) < TLS_LEAST_LEVEL)
        library->context_set_level(context, TLS_LEAST_LEVEL);
    return context;
}

/* Server name indication is for names only (RFC 6066, 3). */
bool tls_expect_host(const struct tls_library *library, SSL *ssl, const char *host, bool check) {
    unsigned char address[sizeof(struct in6_addr)];
    if (inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1)
        return !check || library->expect_address(library->parameters(ssl), host) == 1;
    return (!check || library->expect_name(library->parameters(ssl), host, 0) == 1) &&
           library->ssl_control(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, (void *)(uintptr_t)host) == 1;
}

/* ---- files ---- */

/* A key with a password would make OpenSSL ask for it on the terminal. */
static int no_password(char *buffer, int size, int for_writing, void *arg) {
    (void)buffer;
    (void)size;
    (void)for_writing;
    (void)arg;
    return -1;
}

static const char *file_at(const struct tls_files *files, unsigned i) {
    const char *const all[] = {files->certificate, files->key, files->authorities};
    return all[i];
}

static const char *key_of(const struct tls_files *files) {
    return files->key ? files->key : files->certificate;
}

/* OpenSSL reads the lists of revoked certificates that stand beside the authorities, and looks at none unless it is told to: crl_check of a BEAM. */
static int look_at_revoked(SSL_CTX *context, char *why, size_t capacity) {
    X509_STORE *store = tls_library.context_store(context);
    OPENSSL_STACK *objects = (OPENSSL_STACK *)tls_library.store_objects(store);
    if (!objects) {
        snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
        return HM_ENOMEM;
    }
    for (int i = 0; i < tls_library.stack_size(objects); i++) {
        X509_OBJECT *object = tls_library.stack_value(objects, i);
        if (tls_library.object_type(object) == X509_LU_CRL)
            tls_library.store_flags(store, X509_V_FLAG_CRL_CHECK);
        if (TLS_COPIES_OBJECTS)
            tls_library.object_free(object);
    }
    if (TLS_COPIES_OBJECTS)
        tls_library.stack_free(objects);
    return HM_OK;
}

/* While it loads a key, OpenSSL compares it only with a certificate of the same type. */
static bool tls_load_key(SSL_CTX *context, const char *path) {
    return tls_library.context_key(context, path, SSL_FILETYPE_PEM) == 1 && tls_library.context_check_key(context) == 1;
}

/* OpenSSL's own words are of little use here: "no start line". */
static int load_files(const struct tls *tls, SSL_CTX *context, char *why, size_t capacity) {
    const struct tls_files *files = &tls->files;
    for (unsigned i = 0; i < 3; i++) {
        FILE *file = file_at(files, i) ? fopen(file_at(files, i), "re") : NULL;
        if (file_at(files, i) && !file) {
            snprintf(why, capacity, "%s cannot be read: %s", file_at(files, i), strerror(errno));
            return HM_ESYSTEM;
        }
        if (file)
            fclose(file);
    }
    if (files->certificate && tls_library.context_certificate(context, files->certificate) != 1)
        snprintf(why, capacity, "%s holds no certificate in PEM format", files->certificate);
    else if (files->certificate && !tls_load_key(context, key_of(files)))
        snprintf(why, capacity, "%s holds no private key for the certificate in %s, in PEM format and without a password", key_of(files),
                 files->certificate);
    else if (files->authorities && tls_library.context_authorities(context, files->authorities, NULL) != 1)
        snprintf(why, capacity, "%s holds no certificate of an authority in PEM format", files->authorities);
    else
        return HM_OK;
    return HM_EINVAL;
}

static int make_context(const struct tls *tls, SSL_CTX **made, char *why, size_t capacity) {
    SSL_CTX *context = tls_context_new(&tls_library);
    if (!context) {
        snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
        return HM_ENOMEM;
    }
    tls_library.context_control(context, SSL_CTRL_SET_SESS_CACHE_MODE, SSL_SESS_CACHE_OFF, NULL);
    tls_library.context_control(context, SSL_CTRL_MODE, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS, NULL);
    tls_library.context_control(context, SSL_CTRL_SET_READ_AHEAD, 1, NULL);
    tls_library.context_tickets(context, 0);
    tls_library.context_password(context, no_password);
    /* With TLS 1.2 a BEAM negotiates anew after 2^28 records, which a busy connection has in less than an hour. Where a connection ends says the
     * distribution protocol; nodes that are killed end it without a word of TLS. */
    tls_library.context_options(context, SSL_OP_NO_TICKET | SSL_OP_ALLOW_CLIENT_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
    int error = load_files(tls, context, why, capacity);
    if (error == HM_OK)
        error = look_at_revoked(context, why, capacity);
    tls_library.clear_errors();
    if (error != HM_OK) {
        tls_library.context_free(context);
        return error;
    }
    *made = context;
    return HM_OK;
}

static int64_t tls_loaded_expiry(const struct tls *tls) {
    const X509 *own = tls->files.certificate ? tls_library.context_own(tls->context) : NULL;
    struct tm end;
    return own && tls_library.read_time(tls_library.not_after(own), &end) == 1 ? (int64_t)timegm(&end) : 0;
}

static const char *tls_format_date(int64_t seconds, char text[DATE_BYTES]) {
    time_t moment = (time_t)seconds;
    struct tm date;
    return gmtime_r(&moment, &date) && strftime(text, DATE_BYTES, "%Y-%m-%d %H:%M:%S UTC", &date) ? text : "?";
}

static void tls_warn_of_start(const struct tls *tls) {
    const X509 *own = tls->files.certificate ? tls_library.context_own(tls->context) : NULL;
    char date[DATE_BYTES];
    struct tm start;
    if (own && tls_library.read_time(tls_library.not_before(own), &start) == 1 && timegm(&start) > time(NULL))
        log_warn(tls->log, "tls.expiry", "the certificate in %s is not valid before %s: other nodes will not accept it until then",
                 tls->files.certificate, tls_format_date(timegm(&start), date));
}

static void warn_of_end(struct tls *tls) {
    char date[DATE_BYTES];
    int64_t end = tls_loaded_expiry(tls), now = (int64_t)time(NULL), left = end - now;
    if (!end || left >= WARN_DAYS * DAY_S || now < tls->next_warning_s)
        return;
    tls->next_warning_s = left > 0 && left < DAY_S ? end : now + DAY_S;
    if (left <= 0)
        log_error(tls->log, "tls.expiry", "the certificate in %s has ended: other nodes will not accept it (valid until %s)", tls->files.certificate,
                  tls_format_date(end, date));
    else if (left < DAY_S)
        log_warn(tls->log, "tls.expiry", "the certificate in %s ends in less than a day (valid until %s)", tls->files.certificate,
                 tls_format_date(end, date));
    else
        log_warn(tls->log, "tls.expiry", "the certificate in %s ends in %d days (valid until %s)", tls->files.certificate, (int)(left / DAY_S),
                 tls_format_date(end, date));
}

/* true: they are others than they were. */
static bool look_at_files(struct tls *tls) {
    bool changed = false;
    for (unsigned i = 0; i < 3; i++) {
        struct stat *was = &tls->read[i], is = {0};
        if (!file_at(&tls->files, i) || stat(file_at(&tls->files, i), &is) != 0)
            continue; /* being replaced */
        struct timespec before = platform_changed(was), now = platform_changed(&is);
        changed = changed || was->st_ino != is.st_ino || was->st_size != is.st_size || before.tv_sec != now.tv_sec || before.tv_nsec != now.tv_nsec;
        *was = is;
    }
    return changed;
}

/* For a new connection: with what is in the files now, or in the last ones that were good. A failed load is repeated, because its cause may
 * end without a change of the files: wrong permissions, or a lack of descriptors. */
static SSL_CTX *context_of(struct tls *tls) {
    char why[512];
    SSL_CTX *context;
    bool changed = look_at_files(tls);
    if (!changed && (!tls->failed.ns || mono_ms_between(tls->failed, mono_now()) < RETRY_MS))
        return tls->context;
    if (make_context(tls, &context, why, sizeof why) != HM_OK) {
        tls->failed = mono_now();
        if (changed)
            log_error(tls->log, "tls.files", "the certificates have changed and cannot be used, so the old ones stay in use: %s", why);
    } else {
        log_info(tls->log, "tls.files", "the certificates have changed and were read again");
        tls_library.context_free(tls->context);
        tls->context = context;
        tls->failed.ns = 0;
        tls->next_warning_s = 0;
        tls_warn_of_start(tls);
        warn_of_end(tls);
    }
    return tls->context;
}

SSL *tls_end(struct tls *tls, bool accepts) {
    bool checks = accepts ? tls->accepted : tls->dialled;
    SSL *ssl = tls_library.ssl_new(context_of(!accepts && tls->client ? tls->client : tls));
    if (!ssl)
        return NULL;
    tls_library.set_verify(ssl, !checks ? SSL_VERIFY_NONE : accepts ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_PEER, NULL);
    (accepts ? tls_library.set_accept : tls_library.set_connect)(ssl);
    return ssl;
}

SSL *tls_accept(struct tls *tls) {
    SSL *ssl = tls_end(tls, true);
    if (ssl)
        tls_library.set_read_ahead(ssl, 0); /* libevent asks for what was decrypted, and not for what was read */
    tls_library.clear_errors();
    return ssl;
}

void tls_end_output(SSL *ssl) {
    tls_library.shutdown(ssl);
    tls_library.clear_errors();
}

/* ---- expiry ---- */

int64_t tls_expiry(struct tls *tls) {
    (void)context_of(tls);
    return tls_loaded_expiry(tls);
}

int64_t tls_client_expiry(const struct tls *tls) {
    return tls->client ? tls_expiry(tls->client) : 0;
}

/* The next check comes early if a certificate expires before it. */
static void tls_schedule_check(struct tls *tls) {
    uint32_t wait_ms = CHECK_MS;
    for (const struct tls *each = tls; each; each = each->client) {
        int64_t left_ms = (tls_loaded_expiry(each) - (int64_t)time(NULL)) * 1000;
        if (left_ms > 0 && left_ms < wait_ms)
            wait_ms = (uint32_t)left_ms;
    }
    alarm_set_ms(tls->alarms, &tls->check, wait_ms);
}

static void tls_on_check(struct alarm *alarm) {
    struct tls *tls = alarm_owner(alarm, struct tls, check);
    for (struct tls *each = tls; each; each = each->client) {
        (void)context_of(each);
        warn_of_end(each);
    }
    tls_schedule_check(tls);
}

void tls_watch(struct tls *tls, struct alarms *alarms) {
    if (!tls)
        return;
    tls->alarms = alarms;
    tls->check.fire = tls_on_check;
    tls_schedule_check(tls);
}

void tls_unwatch(struct tls *tls) {
    if (!tls || !tls->alarms)
        return;
    alarm_clear(tls->alarms, &tls->check);
    tls->alarms = NULL;
}

/* ---- life ---- */

static const char *copy(const char *text, bool *failed) {
    char *made = text ? strdup(text) : NULL;
    *failed = *failed || (text && !made);
    return made;
}

int tls_new(const struct tls_files *files, bool dialled, bool accepted, const struct log *log, struct tls **result, char *why, size_t capacity) {
    bool failed = false;
    if (!lazy_load(&libssl, why, capacity))
        return HM_ESYSTEM;
    struct tls *tls = calloc(1, sizeof *tls);
    if (tls) {
        tls->log = log;
        tls->dialled = dialled;
        tls->accepted = accepted;
        tls->files = (struct tls_files){copy(files->certificate, &failed), copy(files->key, &failed), copy(files->authorities, &failed)};
    }
    if (!tls || failed) {
        snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
        tls_free(tls);
        return HM_ENOMEM;
    }
    (void)look_at_files(tls);
    int error = make_context(tls, &tls->context, why, capacity);
    if (error != HM_OK) {
        tls_free(tls);
        return error;
    }
    tls_warn_of_start(tls);
    warn_of_end(tls);
    *result = tls;
    return HM_OK;
}

int tls_set_client(struct tls *tls, const char *certificate, const char *key, char *why, size_t capacity) {
    const struct tls_files files = {certificate, key, tls->files.authorities};
    return tls_new(&files, tls->dialled, tls->accepted, tls->log, &tls->client, why, capacity);
}

/* OpenSSL checks no name if it is given an empty one, and accepts every subdomain for one that begins with a dot. */
int tls_set_peer_name(struct tls *tls, const char *name, char *why, size_t capacity) {
    size_t size = strlen(name);
    bool valid = size > 0 && size <= TLSEXT_MAXLEN_host_name && name[0] != '.';
    for (size_t i = 0; i < size; i++)
        valid = valid && name[i] >= ' ' && name[i] <= '~' && name[i] != ',';
    if (!valid) {
        snprintf(why, capacity, "--tls-peer-name must be one host name or IP address, such as shop.internal");
        return HM_EINVAL;
    }
    tls->peer_name = strdup(name);
    if (tls->peer_name)
        return HM_OK;
    snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
    return HM_ENOMEM;
}

void tls_free(struct tls *tls) {
    if (!tls)
        return;
    tls_unwatch(tls);
    tls_free(tls->client);
    free(tls->peer_name);
    for (unsigned i = 0; i < 3; i++)
        free((void *)(uintptr_t)file_at(&tls->files, i));
    tls_library.context_free(tls->context);
    free(tls);
}
