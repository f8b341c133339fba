/* Certificates in a folder of the test's own: of two authorities, ours and another; and what a node makes of them. */
#ifndef TEST_UNIT_DIST_TLS_FIXTURE_H
#define TEST_UNIT_DIST_TLS_FIXTURE_H

#include "support/certificates.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <hermod/error.h>

#include "base/log.h"
#include "net/tls.h"

struct certificates {
    char folder[64];
    char ours[128], theirs[128], node[128], foreign[128]; /* node: by ours, for the hosts "host" and "localhost"; foreign: by theirs */
    char listed[2][160]; /* ours, with a list of revoked certificates: without node, with it */
};

static inline void certificates_issue(char *authority_path, char *node_path, char (*listed_paths)[160]) {
    EVP_PKEY *authority_key = EVP_EC_gen("P-256"), *key = EVP_EC_gen("P-256");
    X509 *authority = certificate_make(authority_key, NULL, authority_key, NULL);
    X509 *node = certificate_make(key, authority, authority_key, "DNS:host,DNS:localhost");
    certificate_write(authority_path, authority, NULL);
    certificate_write(node_path, node, key);
    for (int i = 0; listed_paths && i < 2; i++) {
        certificate_write(listed_paths[i], authority, NULL);
        certificate_write_revoked(listed_paths[i], authority, authority_key, i ? node : NULL);
    }
    X509_free(authority);
    X509_free(node);
    EVP_PKEY_free(authority_key);
    EVP_PKEY_free(key);
}

static inline int certificates_make(void **state) {
    struct certificates *files = calloc(1, sizeof *files);
    char folder[] = "/tmp/tls_test_XXXXXX"; /* by itself: gcc would take the files' names for a part of it */
    assert_non_null(mkdtemp(folder));
    strcpy(files->folder, folder);
    char *const all[] = {files->ours, files->theirs, files->node, files->foreign};
    const char *const names[] = {"ours", "theirs", "node", "foreign"};
    for (int i = 0; i < 4; i++)
        snprintf(all[i], sizeof files->ours, "%s/%s.pem", folder, names[i]);
    for (int i = 0; i < 2; i++)
        snprintf(files->listed[i], sizeof files->listed[i], "%s/listed%d.pem", folder, i);
    certificates_issue(files->ours, files->node, files->listed);
    certificates_issue(files->theirs, files->foreign, NULL);
    *state = files;
    return 0;
}

static inline int certificates_remove(void **state) {
    struct certificates *files = *state;
    unlink(files->ours);
    unlink(files->theirs);
    unlink(files->node);
    unlink(files->foreign);
    unlink(files->listed[0]);
    unlink(files->listed[1]);
    rmdir(files->folder);
    free(files);
    return 0;
}

static const struct log no_log;

static inline struct tls *tls_with(const char *own, const char *authorities) {
    char why[256] = "";
    struct tls *tls = NULL;
    const struct tls_files files = {.certificate = own, .authorities = authorities};
    if (tls_new(&files, true, true, &no_log, &tls, why, sizeof why) != HM_OK)
        fail_msg("%s", why);
    return tls;
}

#endif
