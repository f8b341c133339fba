/*
 * The functions that Elixir calls. They decode the arguments and encode the results. picture.c and exif.c do the work, and do not depend on Erlang.
 *
 * A worker runs one call at a time, so this code need not be thread-safe.
 */
#include <hermod/native.h>
#include <stdlib.h>

#include "exif.h"
#include "picture.h"

/* thumbnail(jpeg, size): {ok, jpeg} | {error, text} */
static enum hm_outcome thumbnail(struct hm_function_call *call) {
    struct hm_text jpeg;
    uint64_t side;
    if (!hm_match(call->arguments[0], "~b", &jpeg) || !hm_match(call->arguments[1], "~u", &side) || side < 1 || side > PICTURE_LARGEST_THUMBNAIL)
        return hm_raise(call, "badarg"); /* raises ArgumentError in Elixir */

    char error[PICTURE_ERROR_BYTES];
    size_t size;
    unsigned char *small = picture_thumbnail(jpeg.at, jpeg.size, (unsigned)side, &size, error);
    if (small)
        hm_put_format(call->result, "{ok, ~b}", small, size);
    else
        hm_put_format(call->result, "{error, ~s}", error);
    free(small);
    return HM_VALUE;
}

/* info(jpeg): {ok, map} | {error, text} */
static enum hm_outcome info(struct hm_function_call *call) {
    struct hm_text jpeg;
    if (!hm_match(call->arguments[0], "~b", &jpeg))
        return hm_raise(call, "badarg");

    char error[PICTURE_ERROR_BYTES];
    struct picture_info info;
    if (!picture_read_info(jpeg.at, jpeg.size, &info, error)) {
        hm_put_format(call->result, "{error, ~s}", error);
        return HM_VALUE;
    }
    hm_put_format(call->result, "{ok, #{width => ~u, height => ~u, color => ~a, progressive => ~a}}", (uint64_t)info.width, (uint64_t)info.height,
                  info.color, info.is_progressive ? "true" : "false");
    return HM_VALUE;
}

/* rough_orientation(jpeg): {ok, 1..8} */
static enum hm_outcome rough_orientation(struct hm_function_call *call) {
    struct hm_text jpeg;
    if (!hm_match(call->arguments[0], "~b", &jpeg))
        return hm_raise(call, "badarg");
    hm_put_format(call->result, "{ok, ~u}", (uint64_t)exif_rough_orientation((const unsigned char *)jpeg.at, jpeg.size));
    return HM_VALUE;
}

HM_NATIVE(HM_FUNCTION(thumbnail, 2), HM_FUNCTION(info, 1), HM_FUNCTION(rough_orientation, 1))
