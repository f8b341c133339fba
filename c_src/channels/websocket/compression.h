/*
 * channels/websocket/compression: decides whether a browser with permessage-deflate gets a frame compressed.
 *
 * All browsers wait while the node compresses. Compression may take half of the node's time, plus a burst. Beyond that, frames go out uncompressed
 * for a second (RFC 7692, section 6). The burst is short for a picture, which is any frame that barely shrinks. It is long for a page,
 * which is any other frame. A page stays compressed if it has many recipients, or if it would put its browser or the link behind.
 * So does any frame for a browser that has no room for it (channels/websocket/outbox). An uncompressed page takes twelve times the bytes, so it
 * could delay the heartbeat's reply until phoenix.js disconnects. One thread.
 *
 * A frame is a page if it is below 8 KiB, or if a sample of it shrinks by 30 %. Pictures don't shrink so much, even in Base64. Many recipients are 16
 * or more. A browser is behind at 256 KiB, and the link at a quarter of a second's output or 8 MiB. We cannot see what waits in a proxy. Near a
 * stop's time limit, only the rules for many recipients and for a full outbox apply.
 */
#ifndef HM_CHANNELS_WEBSOCKET_COMPRESSION_H
#define HM_CHANNELS_WEBSOCKET_COMPRESSION_H

#include "channels/websocket/server.h"

struct websocket_family;

/* For this many recipients, compressing a frame takes about as long as writing its uncompressed copies. */
enum { COMPRESSION_MANY = 16 };

/* A frame for any number of browsers. It is sampled and compressed at most once. The caller sets the first four fields, and zeroes the others. */
struct compression_frame {
    struct block *plain; /* takes it */
    size_t recipients;   /* need not be counted beyond COMPRESSION_MANY */
    bool is_urgent;      /* a stop has little time left for it and the frames behind it, so it stays uncompressed while the kernel takes the browser's output */
    bool is_hurried;     /* its application is about to drop the frames behind it, so a page for few counts as a picture */
    struct block *compressed;
    bool is_sampled, barely_shrinks;
};

/* As websocket_send. */
void compression_send(struct websocket *socket, struct compression_frame *frame);
void compression_frame_fini(struct compression_frame *frame);

/* Records that the node has compressed from start until now. */
void compression_charge(struct websocket_family *family, struct mono start);

#endif
