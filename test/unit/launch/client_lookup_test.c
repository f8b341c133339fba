/* How often a client asks the name server. This program has its own getaddrinfo, so no query leaves it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netdb.h>
#include <stdatomic.h>

#include <hermod/client.h>

#include "base/clock.h"

enum { FAMILIES = 2, INTERVAL_MS = 100 };

static atomic_int queries;

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai) {
    queries++;
    return EAI_NONAME;
}

static void failing_sends_share_the_name_servers_answer(void **state) {
    struct hm_options options = {.size = sizeof options, .name = "asker@127.0.0.1", .long_names = true, .cookie = "c"};
    hm_client *client;
    assert_int_equal(hm_client_open_lazy("app@gone.test", &options, &client), HM_OK);
    assert_int_equal(hm_client_set_send_timeout(client, -1), HM_OK);
    queries = 0;
    struct mono start = mono_now();
    while (queries < 4 * FAMILIES)
        assert_int_equal(hm_client_send(client, "feed", "hello"), HM_ENOCONNECTION);
    assert_true(queries <= FAMILIES * (1 + mono_ms_between(start, mono_now()) / INTERVAL_MS));
    assert_int_equal(hm_client_close(client), HM_OK);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(failing_sends_share_the_name_servers_answer)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
