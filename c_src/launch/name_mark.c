#include "launch/name_mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/platform.h"

/* A node's name may be longer than a socket's, so the address has its FNV-1a hash. */
socklen_t name_mark_address(struct sockaddr_un *address, const char *purpose, const char *node) {
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (const char *at = node; *at; at++)
        hash = (hash ^ (unsigned char)*at) * UINT64_C(0x100000001b3);
    char name[64];
    snprintf(name, sizeof name, "hermod-%s-%016" PRIx64, purpose, hash);
    return platform_abstract_address(address, name);
}

void name_mark_set(const char *node) {
    struct sockaddr_un address;
    socklen_t size = name_mark_address(&address, "node", node);
    int fd = size ? platform_socket(AF_UNIX, SOCK_DGRAM, 0) : -1;
    if (fd < 0)
        return;
    shutdown(fd, SHUT_RD);
    if (bind(fd, (struct sockaddr *)&address, size) != 0)
        close(fd);
}

bool name_mark_exists(const char *node) {
    struct sockaddr_un address;
    socklen_t size = name_mark_address(&address, "node", node);
    int fd = size ? platform_socket(AF_UNIX, SOCK_DGRAM, 0) : -1;
    if (fd < 0)
        return false;
    bool exists = connect(fd, (struct sockaddr *)&address, size) == 0;
    close(fd);
    return exists;
}
