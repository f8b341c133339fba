/* Certificates that a test makes for itself: of an authority of its own, good for an hour. The test links OpenSSL. */
#ifndef TEST_SUPPORT_CERTIFICATES_H
#define TEST_SUPPORT_CERTIFICATES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>

static inline void certificate_extend(X509 *certificate, X509 *issuer, int nid, const char *value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    assert_non_null(extension);
    assert_int_equal(X509_add_ext(certificate, extension, -1), 1);
    X509_EXTENSION_free(extension);
}

/* names: as in subjectAltName; NULL: an authority. issuer NULL: by itself. */
static inline X509 *certificate_make(EVP_PKEY *key, X509 *issuer, EVP_PKEY *issuer_key, const char *names) {
    X509 *certificate = X509_new();
    static long serial = 1;
    assert_non_null(certificate);
    X509_set_version(certificate, 2);
    ASN1_INTEGER_set(X509_get_serialNumber(certificate), serial++);
    X509_gmtime_adj(X509_getm_notBefore(certificate), -3600);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
    X509_set_pubkey(certificate, key);
    X509_NAME *name = X509_NAME_new();
    const char *common = names ? "somebody" : "authority";
    X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)common, -1, -1, 0);
    X509_set_subject_name(certificate, name);
    X509_NAME_free(name);
    X509_set_issuer_name(certificate, X509_get_subject_name(issuer ? issuer : certificate));
    certificate_extend(certificate, issuer ? issuer : certificate, NID_basic_constraints, names ? "CA:FALSE" : "critical,CA:TRUE");
    if (names)
        certificate_extend(certificate, issuer, NID_subject_alt_name, names);
    assert_true(X509_sign(certificate, issuer_key, EVP_sha256()) > 0);
    return certificate;
}

/* In PEM format, with the key behind it unless that is NULL. */
static inline void certificate_write(const char *path, X509 *certificate, EVP_PKEY *key) {
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(PEM_write_X509(file, certificate), 1);
    if (key)
        assert_int_equal(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
    fclose(file);
}

/* Appends the list of those that this authority has revoked: one, or none at NULL. */
static inline void certificate_write_revoked(const char *path, X509 *authority, EVP_PKEY *authority_key, X509 *revoked) {
    X509_CRL *list = X509_CRL_new();
    ASN1_TIME *now = X509_gmtime_adj(NULL, -60), *end = X509_gmtime_adj(NULL, 3600);
    FILE *file = fopen(path, "a");
    assert_true(list && now && end && file);
    X509_CRL_set_version(list, 1);
    X509_CRL_set_issuer_name(list, X509_get_subject_name(authority));
    X509_CRL_set1_lastUpdate(list, now);
    X509_CRL_set1_nextUpdate(list, end);
    if (revoked) {
        X509_REVOKED *one = X509_REVOKED_new();
        X509_REVOKED_set_serialNumber(one, X509_get_serialNumber(revoked));
        X509_REVOKED_set_revocationDate(one, now);
        X509_CRL_add0_revoked(list, one);
    }
    assert_true(X509_CRL_sign(list, authority_key, EVP_sha256()) > 0);
    assert_int_equal(PEM_write_X509_CRL(file, list), 1);
    fclose(file);
    ASN1_TIME_free(now);
    ASN1_TIME_free(end);
    X509_CRL_free(list);
}

#endif
