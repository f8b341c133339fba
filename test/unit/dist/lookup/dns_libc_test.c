/* Host lookups, with a mock getaddrinfo that the test can block. */
#include "unit/dist/dist_cmocka.h"

#include <event2/event.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "dist/lookup/dns_libc.h"
#include "dist/lookup/resolve.h"

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool is_holding;
    int calls, results; /* results: begun and not freed */
} library = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

struct result {
    struct addrinfo info;
    union address address;
};

/* The characters before a name's dot control the mock: 4 and 6 are its address families, h blocks both families, and s blocks IPv6. */
static bool has(const char *host, char letter) {
    return memchr(host, letter, strcspn(host, ".")) != NULL;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    bool is_six = hints->ai_family == AF_INET6;
    struct result *result = has(host, is_six ? '6' : '4') ? calloc(1, sizeof *result) : NULL;
    (void)service;
    pthread_mutex_lock(&library.lock);
    library.calls++;
    library.results += result != NULL;
    pthread_cond_broadcast(&library.changed);
    while (library.is_holding && (has(host, 'h') || (is_six && has(host, 's'))))
        pthread_cond_wait(&library.changed, &library.lock);
    pthread_mutex_unlock(&library.lock);
    if (!result)
        return EAI_NONAME;
    result->address.any.sa_family = (sa_family_t)hints->ai_family;
    result->info.ai_addr = &result->address.any;
    *found = &result->info;
    return 0;
}

void freeaddrinfo(struct addrinfo *found) {
    free(found);
    pthread_mutex_lock(&library.lock);
    library.results--;
    pthread_cond_broadcast(&library.changed);
    pthread_mutex_unlock(&library.lock);
}

static void hold(bool is_holding) {
    pthread_mutex_lock(&library.lock);
    library.is_holding = is_holding;
    pthread_cond_broadcast(&library.changed);
    pthread_mutex_unlock(&library.lock);
}

static void await_count(const int *count, int expected) {
    struct timespec limit = {.tv_sec = time(NULL) + 30};
    pthread_mutex_lock(&library.lock);
    while (*count != expected && pthread_cond_timedwait(&library.changed, &library.lock, &limit) == 0)
        continue;
    int seen = *count;
    pthread_mutex_unlock(&library.lock);
    assert_int_equal(seen, expected);
}

struct fixture {
    struct dist dist;
    int done, found;
    struct addresses addresses;
};

static int set_up(void **state) {
    struct fixture *f = calloc(1, sizeof *f);
    struct timeval limit = {60, 0};
    f->dist.base = event_base_new();
    f->dist.family = DIST_FAMILY_INET;
    event_base_loopexit(f->dist.base, &limit);
    library.calls = 0;
    hold(true);
    *state = f;
    return 0;
}

/* The node is freed first: it waits for no thread, and each thread frees its own result. */
static int tear_down(void **state) {
    struct fixture *f = *state;
    dist_fini(&f->dist);
    event_base_free(f->dist.base);
    free(f);
    hold(false);
    await_count(&library.results, 0);
    return 0;
}

static void on_resolved(void *arg, const struct addresses *addresses) {
    struct fixture *f = arg;
    f->done++;
    f->found += addresses->count > 0;
    f->addresses = *addresses;
}

static struct resolve *begin(struct fixture *f, const char *host) {
    struct resolve *resolve = resolve_open(&f->dist, host, on_resolved, f);
    assert_non_null(resolve);
    event_base_loop(f->dist.base, EVLOOP_NONBLOCK);
    return resolve;
}

static void run_until(struct fixture *f, int done) {
    while (f->done < done) {
        assert_int_equal(event_base_loop(f->dist.base, EVLOOP_ONCE), 0);
        assert_false(event_base_got_exit(f->dist.base));
    }
}

static unsigned count_addresses(struct fixture *f, const char *host, enum dist_family family) {
    f->done = 0;
    f->dist.family = family;
    begin(f, host);
    run_until(f, 1);
    return f->addresses.count;
}

static void asks_for_each_family_every_time(void **state) {
    struct fixture *f = *state;
    assert_int_equal(count_addresses(f, "x46.test", DIST_FAMILY_ANY), 2);
    assert_int_equal(f->addresses.at[0].any.sa_family, AF_INET);
    assert_int_equal(count_addresses(f, "x46.test", DIST_FAMILY_INET6), 1);
    assert_int_equal(f->addresses.at[0].any.sa_family, AF_INET6);
    assert_int_equal(count_addresses(f, "x4.test", DIST_FAMILY_ANY), 1);
    assert_int_equal(count_addresses(f, "x.test", DIST_FAMILY_ANY), 0);
    await_count(&library.calls, 7);
}

static void does_not_wait_long_for_the_other_family(void **state) {
    assert_int_equal(count_addresses(*state, "s46.test", DIST_FAMILY_ANY), 1);
    await_count(&library.calls, 2);
}

static void a_slow_host_holds_up_no_other(void **state) {
    struct fixture *f = *state;
    struct resolve *slow = begin(f, "h4.test");
    await_count(&library.calls, 1);
    assert_int_equal(count_addresses(f, "x4.test", DIST_FAMILY_INET), 1);
    resolve_cancel(slow);
}

static void questions_share_a_lookup_in_progress(void **state) {
    struct fixture *f = *state;
    resolve_cancel(begin(f, "h4.test"));
    begin(f, "h4.test");
    begin(f, "h4.test");
    hold(false);
    run_until(f, 2);
    assert_int_equal(f->found, 2);
    await_count(&library.calls, 1);
}

static void lookups_beyond_the_threads_are_queued(void **state) {
    struct fixture *f = *state;
    char host[32];
    for (int i = 0; i < DNS_LIBC_THREADS + 3; i++) {
        snprintf(host, sizeof host, "h4.n%d.test", i);
        begin(f, host);
    }
    resolve_cancel(begin(f, "h4.cancelled.test"));
    await_count(&library.calls, DNS_LIBC_THREADS);
    hold(false);
    run_until(f, DNS_LIBC_THREADS + 3);
    assert_int_equal(f->found, DNS_LIBC_THREADS + 3);
    await_count(&library.calls, DNS_LIBC_THREADS + 3);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(asks_for_each_family_every_time),      TEST(does_not_wait_long_for_the_other_family), TEST(a_slow_host_holds_up_no_other),
        TEST(questions_share_a_lookup_in_progress), TEST(lookups_beyond_the_threads_are_queued),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
