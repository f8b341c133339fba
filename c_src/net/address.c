#include "net/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

socklen_t address_size(const union address *address) {
    return address->any.sa_family == AF_INET6 ? sizeof address->in6 : sizeof address->in;
}

void address_set_port(union address *address, uint16_t port) {
    if (address->any.sa_family == AF_INET6)
        address->in6.sin6_port = htons(port);
    else
        address->in.sin_port = htons(port);
}

uint16_t address_port(const union address *address) {
    return ntohs(address->any.sa_family == AF_INET6 ? address->in6.sin6_port : address->in.sin_port);
}

bool address_is_loopback(const union address *address) {
    const struct in6_addr *six = &address->in6.sin6_addr;
    if (address->any.sa_family == AF_INET)
        return ntohl(address->in.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(six) || (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == IN_LOOPBACKNET);
}

bool address_equal(const union address *a, const union address *b) {
    if (a->any.sa_family != b->any.sa_family)
        return false;
    if (a->any.sa_family == AF_INET)
        return a->in.sin_addr.s_addr == b->in.sin_addr.s_addr;
    return memcmp(&a->in6.sin6_addr, &b->in6.sin6_addr, sizeof a->in6.sin6_addr) == 0 &&
           a->in6.sin6_scope_id == b->in6.sin6_scope_id;
}

const char *address_host_text(const union address *address, char text[INET6_ADDRSTRLEN]) {
    const void *bytes = address->any.sa_family == AF_INET ? (const void *)&address->in.sin_addr : &address->in6.sin6_addr;
    return inet_ntop(address->any.sa_family, bytes, text, INET6_ADDRSTRLEN) ? text : "?";
}

const char *address_text(const union address *address, char text[ADDRESS_TEXT_BYTES]) {
    char host[INET6_ADDRSTRLEN];
    snprintf(text, ADDRESS_TEXT_BYTES, address->any.sa_family == AF_INET ? "%s:%u" : "[%s]:%u", address_host_text(address, host), address_port(address));
    return text;
}

bool address_parse(const char *text, struct host_port *parsed) {
    const char *colon = strrchr(text, ':');
    const char *digits = colon ? colon + 1 : text;
    size_t size = colon ? (size_t)(colon - text) : 0;
    parsed->has_brackets = size > 2 && text[0] == '[' && text[size - 1] == ']';
    if (parsed->has_brackets) {
        text++;
        size -= 2;
    }
    unsigned long port = strtoul(digits, NULL, 10);
    bool is_port = *digits && !digits[strspn(digits, "0123456789")] && port <= UINT16_MAX;
    if (!is_port || size >= sizeof parsed->host || (!parsed->has_brackets && memchr(text, ':', size)))
        return false;
    snprintf(parsed->host, sizeof parsed->host, "%.*s", (int)size, text);
    parsed->port = (uint16_t)port;
    return true;
}
