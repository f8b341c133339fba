#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <sys/socket.h>
#include <unistd.h>

#include "channels/websocket/writers.h"

enum { COUNT = 300, GONE = 7 };

/* Each socket gets its own bytes, whichever thread writes them. A socket whose other end is closed does not affect the rest. */
static void each_gets_its_own(void **state) {
    static struct write writes[COUNT];
    static int other[COUNT];
    static char word[] = "number ";
    struct writers *writers = writers_new();
    (void)state;
    for (int i = 0; i < COUNT; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
        other[i] = pair[1];
        writes[i] = (struct write){.fd = pair[0], .count = 2, .parts = {{word, 7}, {&other[i], sizeof other[i]}}};
    }
    close(other[GONE]);
    for (int round = 0; round < 50; round++) {
        writers_write(writers, writes, COUNT);
        for (int i = 0; i < COUNT; i++) {
            char got[64];
            if (i == GONE) {
                assert_int_equal(writes[i].written, -1);
                continue;
            }
            assert_int_equal(writes[i].written, 7 + sizeof other[i]);
            assert_int_equal(read(other[i], got, sizeof got), writes[i].written);
            assert_memory_equal(got + 7, &other[i], sizeof other[i]);
        }
    }
    writers_free(writers);
    for (int i = 0; i < COUNT; i++) {
        close(writes[i].fd);
        if (i != GONE)
            close(other[i]);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_gets_its_own)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
