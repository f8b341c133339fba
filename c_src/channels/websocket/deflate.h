/*
 * channels/websocket/deflate: the payloads of permessage-deflate (RFC 7692), without context takeover.
 *
 * Each message stands alone. So a browser needs no state, and a broadcast is compressed once. zlib is optional, and is loaded on demand.
 */
#ifndef HM_CHANNELS_WEBSOCKET_DEFLATE_H
#define HM_CHANNELS_WEBSOCKET_DEFLATE_H

#include "base/bytes.h"

/* Returns false with why if zlib is missing. The other functions need it. */
bool deflate_load(char *why, size_t capacity);
/* Both append to `out`, and stop at its cap. HM_ELIMIT, HM_ENOMEM, or HM_EINVAL for a payload that is invalid or incomplete. */
int deflate_compress(struct bytes message, struct writer *out);
int deflate_inflate(struct bytes payload, struct writer *out);
/* Whether a sample of the message keeps over 70 % of its size. Returns false for a message that is too short for a sample. */
bool deflate_barely_shrinks(struct bytes message);

#endif
