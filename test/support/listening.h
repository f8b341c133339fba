/* Finds the port that a server under test has chosen, as a tool such as ss would. */
#ifndef TEST_SUPPORT_LISTENING_H
#define TEST_SUPPORT_LISTENING_H

#include <errno.h>
#include <sys/socket.h>

#include "http/address.h"

/* Returns the address of the listener with the lowest descriptor, in static memory. Include cmocka first. */
static inline const struct http_address *listening_address(void) {
    enum { DESCRIPTORS = 256 };
    static struct http_address found;
    found = (struct http_address){.loopback = true};
    for (int fd = 0; fd < DESCRIPTORS && !found.count; fd++) {
        union address own = {0};
        union address peer;
        socklen_t own_size = sizeof own;
        socklen_t peer_size = sizeof peer;
        if (getsockname(fd, &own.any, &own_size) != 0 || (own.any.sa_family != AF_INET && own.any.sa_family != AF_INET6) || !address_port(&own))
            continue;
        if (getpeername(fd, &peer.any, &peer_size) != 0 && errno == ENOTCONN) {
            found.at[found.count++] = own;
            found.port = address_port(&own);
        }
    }
    assert_int_equal(found.count, 1);
    return &found;
}

#endif
