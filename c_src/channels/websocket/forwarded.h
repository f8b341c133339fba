/*
 * channels/websocket/forwarded: for whom a proxy speaks: X-Forwarded-For, believed from those proxies alone that the operator has named.
 *
 * Text to text. Any thread.
 */
#ifndef HM_CHANNELS_WEBSOCKET_FORWARDED_H
#define HM_CHANNELS_WEBSOCKET_FORWARDED_H

#include <netinet/in.h>
#include <stdbool.h>

#include <hermod/term.h>

/* Whether this is an address, or a network of them: 10.0.0.7, 10.0.0.0/8, fd00::/8. */
bool forwarded_is_network(const char *text);

/* address: who has connected; becomes the last one in list (client, proxy, proxy) that is no proxy of ours. false: it is as it was, since no proxy speaks
 * for somebody. */
bool forwarded_resolve(const char *const *proxies, size_t count, struct hm_text list, char address[INET6_ADDRSTRLEN]);

#endif
