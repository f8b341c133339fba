#include "channels/websocket/forwarded.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* IPv4 is mapped to IPv6 (::ffff:1.2.3.4), so there is only one kind of address. */
struct network {
    struct in6_addr address;
    unsigned bits;
};

static bool read_address(const char *text, struct in6_addr *address, bool *is_four) {
    *address = (struct in6_addr){{{[10] = 0xff, [11] = 0xff}}};
    *is_four = inet_pton(AF_INET, text, &address->s6_addr[12]) == 1;
    return *is_four || inet_pton(AF_INET6, text, address) == 1;
}

static bool read_network(const char *text, struct network *network) {
    const char *slash = strchr(text, '/');
    size_t size = slash ? (size_t)(slash - text) : strlen(text);
    char address[INET6_ADDRSTRLEN], *end;
    bool is_four;
    if (size >= sizeof address)
        return false;
    memcpy(address, text, size);
    address[size] = '\0';
    if (!read_address(address, &network->address, &is_four))
        return false;
    unsigned most = is_four ? 32 : 128;
    unsigned long bits = slash ? strtoul(slash + 1, &end, 10) : most;
    if (slash && (slash[1] < '0' || slash[1] > '9' || *end || bits > most))
        return false;
    network->bits = (unsigned)bits + 128 - most;
    return true;
}

bool forwarded_is_network(const char *text) {
    struct network network;
    return read_network(text, &network);
}

static bool is_in(const struct network *network, const struct in6_addr *address) {
    unsigned bytes = network->bits / 8, rest = network->bits % 8;
    if (memcmp(network->address.s6_addr, address->s6_addr, bytes) != 0)
        return false;
    return !rest || ((network->address.s6_addr[bytes] ^ address->s6_addr[bytes]) >> (8 - rest)) == 0;
}

static bool is_proxy(const char *const *proxies, size_t count, const char *text) {
    struct in6_addr address;
    struct network network;
    bool is_four;
    if (!read_address(text, &address, &is_four))
        return false;
    for (size_t i = 0; i < count; i++)
        if (read_network(proxies[i], &network) && is_in(&network, &address))
            return true;
    return false;
}

static bool is_blank(char character) {
    return character == ' ' || character == '\t';
}

/* Takes the entry after the last comma out of *list. Some proxies write the port, too: 192.0.2.7:4711, [fd00::7]:4711. */
static bool take_last(struct hm_text *list, char address[INET6_ADDRSTRLEN]) {
    size_t start = list->size;
    while (start && list->at[start - 1] != ',')
        start--;
    struct hm_text last = {list->at + start, list->size - start};
    list->size = start ? start - 1 : 0;
    while (last.size && is_blank(*last.at))
        last = (struct hm_text){last.at + 1, last.size - 1};
    while (last.size && is_blank(last.at[last.size - 1]))
        last.size--;
    const char *bracket = last.size && *last.at == '[' ? memchr(last.at, ']', last.size) : NULL;
    const char *colon = last.size ? memchr(last.at, ':', last.size) : NULL;
    if (bracket)
        last = (struct hm_text){last.at + 1, (size_t)(bracket - last.at - 1)};
    else if (colon && !memchr(colon + 1, ':', last.size - (size_t)(colon + 1 - last.at)))
        last.size = (size_t)(colon - last.at);
    struct in6_addr checked;
    char text[INET6_ADDRSTRLEN];
    bool is_four;
    if (!last.size || last.size >= sizeof text)
        return false;
    memcpy(text, last.at, last.size);
    text[last.size] = '\0';
    if (!read_address(text, &checked, &is_four))
        return false;
    memcpy(address, text, last.size + 1);
    return true;
}

bool forwarded_resolve(const char *const *proxies, size_t count, struct hm_text list, char address[INET6_ADDRSTRLEN]) {
    bool is_forwarded = false;
    while (list.size && is_proxy(proxies, count, address) && take_last(&list, address))
        is_forwarded = true;
    return is_forwarded;
}
