/* net/address: the address of an IPv4 or IPv6 socket, and the text ADDRESS:PORT. It looks up no names. Any thread. */
#ifndef HM_NET_ADDRESS_H
#define HM_NET_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

union address {
    struct sockaddr any;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
};

socklen_t address_size(const union address *address);
void address_set_port(union address *address, uint16_t port);
uint16_t address_port(const union address *address);
bool address_is_loopback(const union address *address);
bool address_equal(const union address *a, const union address *b); /* without the port */

enum { ADDRESS_TEXT_BYTES = INET6_ADDRSTRLEN + 10 };
/* "127.0.0.1" or "::1". Lends `text`. */
const char *address_host_text(const union address *address, char text[INET6_ADDRSTRLEN]);
/* "127.0.0.1:9100" or "[::1]:9100". Lends `text`. */
const char *address_text(const union address *address, char text[ADDRESS_TEXT_BYTES]);

struct host_port {
    char host[256]; /* without brackets; "" if there is none */
    bool has_brackets;
    uint16_t port;
};

/* Reads PORT, :PORT, HOST:PORT or [HOST]:PORT. A host with a colon needs the brackets. The caller decides which hosts it allows. */
bool address_parse(const char *text, struct host_port *parsed);

#endif
