/* The node on erl_interface: before NAME COOKIE. It serves the first node that connects, and exits when that node disconnects. */
#include <stdio.h>

#include "tally.h"

static void serve(int fd) {
    erlang_msg message;
    ei_x_buff request, answer;
    if (ei_x_new(&request) != 0)
        return;
    for (;;) {
        int index = 0, version;
        request.index = 0;
        int got = ei_xreceive_msg(fd, &message, &request);
        if (got == ERL_ERROR)
            break;
        if (got == ERL_TICK || message.msgtype != ERL_REG_SEND)
            continue;
        if (ei_decode_version(request.buff, &index, &version) != 0 || ei_x_new_with_version(&answer) != 0)
            continue;
        tally_handle(request.buff, index, &message.from, &answer);
        ei_send(fd, &message.from, answer.buff, answer.index);
        ei_x_free(&answer);
    }
    ei_x_free(&request);
}

static int fail(const char *step) {
    fprintf(stderr, "%s failed with error %d\n", step, erl_errno);
    return 1;
}

int main(int argc, char **argv) {
    ei_cnode node;
    ErlConnect peer;
    int port = 0;
    if (argc != 3) {
        fprintf(stderr, "Usage: %s NAME COOKIE\n", argv[0]);
        return 2;
    }
    if (ei_init() != 0 || ei_connect_init(&node, argv[1], argv[2], 1) < 0)
        return fail("ei_connect_init");
    int listener = ei_listen(&node, &port, 5);
    if (listener < 0)
        return fail("ei_listen");
    if (ei_publish(&node, port) < 0)
        return fail("ei_publish");
    printf("%s is ready\n", ei_thisnodename(&node));
    fflush(stdout);
    int fd = ei_accept(&node, listener, &peer);
    if (fd < 0)
        return fail("ei_accept");
    serve(fd);
    return 0;
}
