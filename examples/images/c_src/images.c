/*
 * The functions that Elixir calls. They decode the arguments and encode the results. picture.c and exif.c do the work, and do not depend on Erlang.
 *
 * A worker runs one call at a time, so this code need not be thread-safe.
 */
#include <errno.h>
#include <fcntl.h>
#include <hermod/native.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "exif.h"
#include "picture.h"

/* Answers a call whose second argument is the size of the thumbnail. */
static enum hm_outcome put_thumbnail(struct hm_function_call *call, struct hm_text jpeg) {
    uint64_t side;
    if (!hm_match(call->arguments[1], "~u", &side) || side < 1 || side > PICTURE_LARGEST_THUMBNAIL)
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

/* thumbnail(jpeg, size): {ok, jpeg} | {error, text} */
static enum hm_outcome thumbnail(struct hm_function_call *call) {
    struct hm_text jpeg;
    if (!hm_match(call->arguments[0], "~b", &jpeg))
        return hm_raise(call, "badarg");
    return put_thumbnail(call, jpeg);
}

/* Returns 0 or an errno. The caller unmaps the content unless it is empty. */
static int map_file(const char *path, struct hm_text *content) {
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return errno;
    struct stat status;
    int error = fstat(file, &status) ? errno : 0;
    if (!error && status.st_size > 0) {
        content->size = (size_t)status.st_size;
        content->at = mmap(NULL, content->size, PROT_READ, MAP_PRIVATE, file, 0);
        error = content->at == MAP_FAILED ? errno : 0;
    }
    close(file);
    return error;
}

/* thumbnail_of_file(path, size): {ok, jpeg} | {error, text} */
static enum hm_outcome thumbnail_of_file(struct hm_function_call *call) {
    char path[PATH_MAX] = "";
    struct hm_text name;
    if (!hm_match(call->arguments[0], "~b", &name) || name.size >= sizeof path || memchr(name.at, 0, name.size))
        return hm_raise(call, "badarg");
    memcpy(path, name.at, name.size);

    struct hm_text jpeg = {0};
    int error = map_file(path, &jpeg);
    if (error) {
        hm_put_format(call->result, "{error, ~s}", strerror(error));
        return HM_VALUE;
    }
    enum hm_outcome outcome = put_thumbnail(call, jpeg);
    if (jpeg.size > 0)
        munmap((void *)jpeg.at, jpeg.size);
    return outcome;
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
    hm_put_format(call->result, "{ok, #{width => ~u, height => ~u, color => ~a, progressive => ~B}}", (uint64_t)info.width, (uint64_t)info.height,
                  info.color, info.is_progressive);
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

HM_NATIVE(HM_FUNCTION(thumbnail, 2), HM_FUNCTION(thumbnail_of_file, 2), HM_FUNCTION(info, 1),
          HM_FUNCTION(rough_orientation, 1))
