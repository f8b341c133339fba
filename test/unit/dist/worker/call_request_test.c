/* A request's length must not overflow the size of its block. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <sys/socket.h>
#include <unistd.h>

#include "dist/worker/call_request.h"

static void skips_a_request_beyond_the_address_space(void **state) {
    static struct call_request request;
    uint8_t head[1000] = {0};
    int ends[2];
    (void)state;
    set_be32(head, UINT32_MAX);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    assert_int_equal(write(ends[1], head, sizeof head), sizeof head);
    /* A 64-bit machine could allocate the block, so the limit refuses it there. */
    assert_int_equal(call_request_read(&request, ends[0], sizeof(size_t) > 4 ? INT32_MAX : UINT32_MAX), CALL_READ_PART);
    assert_null(request.large);
    close(ends[0]);
    close(ends[1]);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(skips_a_request_beyond_the_address_space)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
