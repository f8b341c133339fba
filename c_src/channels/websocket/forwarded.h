/*
 * channels/websocket/forwarded: reads the client's address from X-Forwarded-For. Only the proxies that the operator has named are trusted.
 *
 * Pure; any thread.
 */
#ifndef HM_CHANNELS_WEBSOCKET_FORWARDED_H
#define HM_CHANNELS_WEBSOCKET_FORWARDED_H

#include <netinet/in.h>
#include <stdbool.h>

#include <hermod/term.h>

/* Whether the text is an address or a network: 10.0.0.7, 10.0.0.0/8, fd00::/8. */
bool forwarded_is_network(const char *text);

/* `address` is the peer of the connection. If that is a trusted proxy, it is replaced with the last entry of `list` (client, proxy, proxy) that is not a
 * trusted proxy. Returns false if it was not replaced. */
bool forwarded_resolve(const char *const *proxies, size_t count, struct hm_text list, char address[INET6_ADDRSTRLEN]);

#endif
