/* The end of the lookout's thread. typed_node_SUITE checks what it tells. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <event2/event.h>
#include <hermod/define.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "daemon/lookout.h"

enum { EPMD_PORT = 1, PATIENCE_SECONDS = 30 };

HM_DEF(int, same, (int, number)) {
    return number;
}

/* This is what gVisor answers for a listening socket, and a thread that polls the socket sleeps on. */
int shutdown(int fd, int how) {
    (void)fd;
    (void)how;
    errno = ENOTCONN;
    return -1;
}

static void it_closes_where_a_listening_socket_cannot_be_shut_down(void **state) {
    struct event_base *base = event_base_new();
    struct hm_options options = HM_OPTIONS_INIT;
    struct writer answer;
    char name[64];
    hm_node *node;
    (void)state;
    snprintf(name, sizeof name, "lookout%ld@localhost", (long)getpid());
    options.name = name;
    options.cookie = "c";
    assert_int_equal(hm_node_new(base, &options, &node, NULL, 0), HM_OK);
    assert_int_equal(hm_export_definitions(node, "numbers"), 1);
    struct lookout *lookout = lookout_open(node, EPMD_PORT); /* NULL on a system without abstract sockets */
    writer_init(&answer, SIZE_MAX);
    alarm(PATIENCE_SECONDS);
    while (lookout && !lookout_ask(name, EPMD_PORT, &answer))
        continue;
    lookout_close(lookout);
    alarm(0);
    writer_fini(&answer);
    hm_node_free(node);
    event_base_free(base);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_closes_where_a_listening_socket_cannot_be_shut_down)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
