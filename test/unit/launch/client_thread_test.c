/* A client in a program that can start no thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <pthread.h>
#include <string.h>

#include <hermod/client.h>

#include "base/platform.h"

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *arg) {
    return EAGAIN;
}

static size_t heap_after_opens(int count) {
    struct hm_options options = HM_OPTIONS_INIT;
    options.cookie = "cookie";
    for (int i = 0; i < count; i++) {
        hm_client *client;
        assert_int_equal(hm_client_open("peer@127.0.0.1", &options, &client), HM_ESYSTEM);
        assert_null(client);
        assert_non_null(strstr(hm_client_why(), "thread"));
    }
    return platform_heap().used;
}

static void a_failed_open_keeps_no_memory(void **state) {
    enum { OPENS = 500, THIRD_OF_A_CLIENT = 500 };
    size_t before = heap_after_opens(50);
    assert_true(heap_after_opens(OPENS) < before + OPENS * THIRD_OF_A_CLIENT);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_failed_open_keeps_no_memory)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
