/*
 * channels/websocket/compression: decides whether a browser with permessage-deflate gets a frame compressed.
 *
 * All browsers wait while the node compresses. Compression may take half of the node's time, plus a short burst. Beyond that the node is overloaded
 * for a second, and sends frames uncompressed (RFC 7692, section 6). These stay compressed even then:
 *
 *   - a frame that shrinks well, if it has many recipients
 *   - a frame for a browser that has no room for it (channels/websocket/outbox)
 *
 * A frame that shrinks well is deferred if it would put its browser behind. So are all frames after it, and websocket_close. The node compresses
 * them between its other work, unless the browser catches up first. Any other end of the socket discards them.
 * A deferred frame takes the room of an uncompressed one. One thread.
 */
#ifndef HM_CHANNELS_WEBSOCKET_COMPRESSION_H
#define HM_CHANNELS_WEBSOCKET_COMPRESSION_H

#include "channels/websocket/server.h"

struct deferred_frame;
struct websocket_family;

enum {
    COMPRESSION_MANY = 16,    /* for this many recipients, compressing a frame takes about as long as writing its uncompressed copies */
    COMPRESSION_SLICE_MS = 5, /* of work on deferred frames */
};

/* A frame for any number of browsers. It is sampled and compressed at most once. The caller sets the first two fields, and zeroes the others. */
struct compression_frame {
    struct block *plain; /* takes it */
    size_t recipients;   /* need not be counted beyond COMPRESSION_MANY */
    struct block *compressed;
    bool is_sampled, barely_shrinks;
    struct deferred_frame *deferred; /* the copy that all further recipients share, once one has deferred it */
};

/* As websocket_send. */
void compression_send(struct websocket *socket, struct compression_frame *frame);
void compression_frame_fini(struct compression_frame *frame);

/* Sends deferred frames for COMPRESSION_SLICE_MS. Returns whether some remain. */
bool compression_send_deferred(struct websocket_family *family);

/* Records that the node has compressed from start until now. */
void compression_charge(struct websocket_family *family, struct mono start);

#endif
