/* layer: channels
 * The payload of a compressed message. Inflating stops at the limit. Any bytes survive being compressed and inflated. */
#include <assert.h>

#include "channels/websocket/deflate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { MAX_MESSAGE = 40000 };

static void round_trip(struct bytes message) {
    struct writer payload, again;
    writer_init(&payload, 2 * message.size + 64);
    writer_init(&again, message.size);
    int error = deflate_compress(message, &payload);
    assert(!error);
    error = deflate_inflate(bytes_of(payload.at, payload.size), &again);
    assert(!error && bytes_equal(message, bytes_of(again.at, again.size)));
    writer_fini(&payload);
    writer_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct writer message;
    char why[512];
    if (!size || !deflate_load(why, sizeof why))
        return 0;
    writer_init(&message, MAX_MESSAGE);
    int error = deflate_inflate(bytes_of(data, size), &message);
    assert(message.capacity <= MAX_MESSAGE);
    round_trip(!error && message.size ? bytes_of(message.at, message.size) : bytes_of(data, size));
    writer_fini(&message);
    return 0;
}
