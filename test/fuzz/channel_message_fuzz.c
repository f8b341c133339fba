/* layer: channels
 * What a browser sends, in either kind of frame: what is read is a term that nodes accept, and comes back as it was. And terms of a node on
 * their way to a browser: what is written is JSON. */
#include <assert.h>

#include "etf/json.h"
#include "channels/phoenix/message.h"

enum { OUTPUT_MAX = 1 << 22 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static hm_build *build_new(void) {
    hm_build *build = hm_build_new();
    assert(build);
    return build;
}

/* A broadcast of text has the layout of what browsers send. */
static void expect_same(const struct channel_message *sent, const struct writer *out) {
    struct channel_message again;
    hm_build *build = build_new();
    char why[256];
    assert(!channel_message_read(false, bytes_of(out->at, out->size), build, &again, why, sizeof why));
    assert(again.topic.size == sent->topic.size && memcmp(again.topic.at, sent->topic.at, sent->topic.size) == 0);
    assert(!again.join_ref.at == !sent->join_ref.at && !again.ref.at == !sent->ref.at);
    assert(hm_term_equal(again.payload, sent->payload));
    hm_build_free(build);
}

static void try_frame(bool is_binary, struct bytes frame) {
    struct channel_message message;
    hm_build *build = build_new();
    char why[256] = "";
    int error = channel_message_read(is_binary, frame, build, &message, why, sizeof why);
    assert((error || message.refused) == (*why != '\0'));
    if (!error) {
        struct writer out;
        bool binary;
        hm_term all = hm_build_term(build);
        assert(!hm_term_check(all.bytes, all.size, true, NULL, &all));
        writer_init(&out, OUTPUT_MAX);
        bool can_be_pushed = is_binary || hm_term_type(message.payload) == HM_TYPE_MAP;
        assert(!channel_message_write(&message, &out, &binary) == can_be_pushed && binary == is_binary);
        if (can_be_pushed && !binary)
            expect_same(&message, &out);
        assert(!channel_message_write_reply(&message, "ok", &out, &binary) && binary == is_binary);
        writer_fini(&out);
    }
    hm_build_free(build);
}

static void try_term(struct bytes bytes) {
    struct writer out;
    hm_term term;
    char why[256];
    if (hm_term_check(bytes.at, bytes.size, true, NULL, &term))
        return;
    writer_init(&out, OUTPUT_MAX);
    if (!term_to_json(term, &out)) {
        hm_build *build = build_new();
        int error = json_to_term(bytes_of(out.at, out.size), build, why, sizeof why);
        /* limits are others for browsers, and U+FFFF stands for U+0000 in their keys */
        assert(!error || error == HM_ELIMIT || (memmem(out.at, out.size, "\\u0000", 6) && memmem(out.at, out.size, "\\uFFFF", 6)));
        hm_build_free(build);
    }
    writer_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    try_frame(false, bytes_of(data, size));
    try_frame(true, bytes_of(data, size));
    try_term(bytes_of(data, size));
    return 0;
}
