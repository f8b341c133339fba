/*
 * http/address: where --metrics listens, from what the user wrote.
 *
 *     9100, :9100, localhost:9100     127.0.0.1 and ::1
 *     10.0.0.5:9100, [fd00::1]:9100   that address; 0.0.0.0 and [::] are all of them
 *
 * No names beside localhost: what one resolves to would decide whether a token is needed. Opens nothing. Any thread.
 */
#ifndef HM_HTTP_ADDRESS_H
#define HM_HTTP_ADDRESS_H

#include <stddef.h>

#include "net/address.h"

struct http_address {
    union address at[2];
    size_t count;
    uint16_t port; /* 0: any free one, the same for both */
    bool loopback; /* nobody outside this machine can reach it */
};

/* HM_EINVAL, with a sentence in why. */
int http_address_parse(const char *text, struct http_address *address, char *why, size_t capacity);

#endif
