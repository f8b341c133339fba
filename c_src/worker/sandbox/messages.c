#include "worker/sandbox/messages.h"

#include <string.h>
#include <sys/socket.h>

union control {
    char bytes[CMSG_SPACE(sizeof(int))];
    struct cmsghdr header;
};

bool sandbox_send(int peer, const void *message, size_t size, int fd) {
    union control control = {{0}};
    struct iovec part = {(void *)message, size};
    struct msghdr envelope = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0) {
        control.header.cmsg_len = CMSG_LEN(sizeof fd);
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), &fd, sizeof fd);
        envelope.msg_control = &control;
        envelope.msg_controllen = sizeof control;
    }
    return sendmsg(peer, &envelope, MSG_NOSIGNAL) == (ssize_t)size;
}

bool sandbox_receive(int peer, void *message, size_t size, int *fd) {
    union control control = {{0}};
    struct iovec part = {message, size};
    struct msghdr envelope = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t got = recvmsg(peer, &envelope, MSG_CMSG_CLOEXEC);
    *fd = -1;
    if (got <= 0 || envelope.msg_flags & MSG_CTRUNC) /* a lost ruleset must not look like none */
        return false;
    if (envelope.msg_controllen > 0)
        memcpy(fd, CMSG_DATA(&control.header), sizeof *fd);
    size_t left = size - (size_t)got;
    return left == 0 || recv(peer, (char *)message + got, left, MSG_WAITALL) == (ssize_t)left;
}
