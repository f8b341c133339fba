/* The peer of non_beam_peers_SUITE on ei. */
#include <ei.h>
#include <stdio.h>
#include <string.h>

enum { NAME = 1, COOKIE, HUB, DIRECTION, ARGUMENTS };

static int echo_dial(ei_cnode *node, char *hub) {
    char collector[] = "collector", hello[] = "\203w\5hello";
    int fd = ei_connect(node, hub);
    return fd < 0 || ei_reg_send(node, fd, collector, hello, sizeof hello - 1) != 0 ? -1 : fd;
}

static int echo_accept(ei_cnode *node) {
    ErlConnect peer;
    int port = 0, listener = ei_listen(node, &port, 1);
    return listener < 0 || ei_publish(node, port) < 0 ? -1 : ei_accept(node, listener, &peer);
}

static int echo_one(ei_cnode *node, int fd, ei_x_buff *message) {
    char name[MAXATOMLEN];
    erlang_pid pid;
    int index = 1, arity = 0;
    if (ei_decode_tuple_header(message->buff, &index, &arity) != 0)
        return -1;
    if (ei_decode_pid(message->buff, &index, &pid) == 0)
        return ei_send(fd, &pid, message->buff, message->index);
    return ei_decode_atom(message->buff, &index, name) == 0 ? ei_reg_send(node, fd, name, message->buff, message->index) : -1;
}

int main(int argc, char **argv) {
    char full_name[MAXNODELEN];
    struct in_addr loopback = {htonl(INADDR_LOOPBACK)};
    ei_cnode node;
    ei_x_buff message;
    erlang_msg envelope;
    if (argc != ARGUMENTS || ei_init() != 0 || ei_x_new(&message) != 0)
        return 2;
    snprintf(full_name, sizeof full_name, "%s@localhost", argv[NAME]);
    if (ei_connect_xinit(&node, "localhost", argv[NAME], full_name, &loopback, argv[COOKIE], 1) != 0)
        return 2;
    int fd = strcmp(argv[DIRECTION], "dials") == 0 ? echo_dial(&node, argv[HUB]) : echo_accept(&node);
    for (;;) {
        message.index = 0;
        int got = ei_xreceive_msg(fd, &envelope, &message);
        if (got == ERL_ERROR || (got == ERL_MSG && strcmp(envelope.toname, "echo") == 0 && echo_one(&node, fd, &message) != 0))
            return 1;
    }
}
