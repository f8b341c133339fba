/* Certificates over time. The test sets the date. */
#include "unit/dist/transport/tls_fixture.h"

#include <sys/resource.h>

#include "net/tls_private.h"
#include "support/dist_pair.h"
#include "support/held_clock.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

static time_t date = 1800000000;

/* Replaces the C library's. */
time_t time(time_t *timer) {
    if (timer)
        *timer = date;
    return date;
}

static void log_count(void *arg, enum log_level level, const char *id, const char *text) {
    unsigned *lines = arg;
    (void)id;
    (void)text;
    lines[level]++;
}

/* Returns the new certificate's expiry. */
static time_t certificate_renew(const char *path, time_t days) {
    char fresh[160];
    time_t end = date + days * DAY_S;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = certificate_make(key, NULL, key, NULL);
    ASN1_TIME_set(X509_getm_notBefore(certificate), date);
    ASN1_TIME_set(X509_getm_notAfter(certificate), end);
    assert_true(X509_sign(certificate, key, EVP_sha256()) > 0);
    snprintf(fresh, sizeof fresh, "%s.new", path);
    certificate_write(fresh, certificate, key);
    assert_int_equal(rename(fresh, path), 0);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return end;
}

static void days_pass(struct tls *tls, int days) {
    for (int hour = 0; hour < days * 24; hour++) {
        date += HOUR_S;
        assert_true(tls->check.is_set);
        alarm_clear(tls->alarms, &tls->check);
        tls->check.fire(&tls->check);
    }
}

static void an_idle_node_warns_daily_of_each_certificate(void **state) {
    const struct certificates *files = *state;
    unsigned lines[LOG_DEBUG + 1] = {0};
    const struct log log = {.level = LOG_DEBUG, .write = log_count, .arg = lines};
    struct pair *pair = pair_new();
    struct tls *tls = NULL;
    char why[256];
    certificate_renew(files->node, 15);
    certificate_renew(files->foreign, 30);
    assert_int_equal(tls_new(&(struct tls_files){.certificate = files->node}, false, false, &log, &tls, why, sizeof why), HM_OK);
    assert_int_equal(tls_set_client(tls, files->foreign, NULL, why, sizeof why), HM_OK);
    tls_watch(tls, pair->alarms);
    days_pass(tls, 1);
    assert_int_equal(lines[LOG_WARN], 0);
    days_pass(tls, 3);
    assert_int_equal(lines[LOG_WARN], 3);
    certificate_renew(files->node, 90);
    days_pass(tls, 26);
    assert_int_equal(lines[LOG_WARN], 3 + 14);
    assert_int_equal(lines[LOG_ERROR], 1);
    time_t end = certificate_renew(files->foreign, 60);
    assert_int_equal(tls_client_expiry(tls), end);
    tls_free(tls);
    pair_free(pair);
}

static void an_unreadable_renewal_is_tried_again(void **state) {
    const struct certificates *files = *state;
    time_t old_end = certificate_renew(files->node, 30);
    struct tls *tls = tls_with(files->node, NULL);
    time_t new_end = certificate_renew(files->node, 90);
    struct rlimit usual;
    clock_hold();
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, usual.rlim_max}), 0);
    assert_int_equal(tls_expiry(tls), old_end);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(tls_expiry(tls), old_end); /* not for every connection */
    held_clock = mono_after_ms(held_clock, 1000);
    assert_int_equal(tls_expiry(tls), new_end);
    clock_release();
    tls_free(tls);
}

static void a_certificate_that_is_not_yet_valid_loads_with_a_warning(void **state) {
    const struct certificates *files = *state;
    unsigned lines[LOG_DEBUG + 1] = {0};
    const struct log log = {.level = LOG_DEBUG, .write = log_count, .arg = lines};
    struct tls *tls = NULL;
    char why[256];
    certificate_renew(files->node, 90);
    date -= HOUR_S;
    assert_int_equal(tls_new(&(struct tls_files){.certificate = files->node}, false, false, &log, &tls, why, sizeof why), HM_OK);
    assert_int_equal(lines[LOG_WARN], 1);
    tls_free(tls);
}

static void a_key_of_any_type_must_fit_its_certificate(void **state) {
    enum { KEYS = 4 };
    const struct certificates *files = *state;
    EVP_PKEY *keys[KEYS] = {EVP_EC_gen("P-256"), EVP_EC_gen("P-256"), EVP_RSA_gen(2048), EVP_PKEY_Q_keygen(NULL, NULL, "ED25519")};
    for (int certified = 0; certified < KEYS; certified++) {
        X509 *certificate = certificate_make(keys[certified], NULL, keys[0], NULL);
        for (int given = 0; given < KEYS; given++) {
            bool fits = given == certified;
            char why[512];
            time_t old_end = certificate_renew(files->node, 30);
            struct tls *running = tls_with(files->node, NULL), *starting = NULL;
            certificate_write(files->foreign, certificate, keys[given]);
            assert_int_equal(rename(files->foreign, files->node), 0);
            assert_int_equal(tls_expiry(running) == old_end, !fits);
            assert_int_equal(tls_new(&running->files, false, false, &no_log, &starting, why, sizeof why), fits ? HM_OK : HM_EINVAL);
            assert_int_equal(tls_set_client(running, files->node, files->node, why, sizeof why), fits ? HM_OK : HM_EINVAL);
            assert_true(fits || strstr(why, "no private key for the certificate"));
            tls_free(starting);
            tls_free(running);
        }
        X509_free(certificate);
    }
    for (int i = 0; i < KEYS; i++)
        EVP_PKEY_free(keys[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_idle_node_warns_daily_of_each_certificate),
        cmocka_unit_test(an_unreadable_renewal_is_tried_again),
        cmocka_unit_test(a_certificate_that_is_not_yet_valid_loads_with_a_warning),
        cmocka_unit_test(a_key_of_any_type_must_fit_its_certificate),
    };
    return cmocka_run_group_tests(tests, certificates_make, certificates_remove);
}
