/* Every allocation of ours fails once while certificates are read, and a connection begins. */
#include "tls_fixture.h"

#include <sys/socket.h>

#include "dist/transport/transport.h"
#include "support/alloc.h"

static void certificates_without_memory_are_an_error(void **state) {
    const struct certificates *files = *state;
    const struct tls_files given = {files->node, files->node, files->ours};
    tls_free(tls_with(files->node, files->ours)); /* what OpenSSL keeps for good */
    for (long n = 0;; n++) {
        struct tls *tls = NULL;
        char why[128] = "";
        alloc_fail_at(n);
        int error = tls_new(&given, true, true, &no_log, &tls, why, sizeof why);
        bool failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(error, failed ? HM_ENOMEM : HM_OK);
        assert_int_equal(tls == NULL, failed);
        assert_int_equal(*why != '\0', failed);
        tls_free(tls);
        if (!failed)
            break;
        assert_true(n < 100);
    }
}

static void a_connection_without_memory_leaves_the_socket(void **state) {
    const struct certificates *files = *state;
    struct tls *tls = tls_with(files->node, files->ours);
    struct transport transport = {0};
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    alloc_fail_at(0);
    assert_false(transport_tls_init(&transport, fds[0], tls, "host"));
    alloc_fail_never();
    assert_null(transport.ops);
    assert_true(transport_tls_init(&transport, fds[0], tls, "host"));
    transport.ops->close(&transport);
    close(fds[1]);
    tls_free(tls);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(certificates_without_memory_are_an_error),
        cmocka_unit_test(a_connection_without_memory_leaves_the_socket),
    };
    return cmocka_run_group_tests(tests, certificates_make, certificates_remove);
}
