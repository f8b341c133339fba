/*
 * Reads JPEG files and makes thumbnails, using libjpeg.
 *
 * A thumbnail has no colour profile and no Exif data, so viewers do not rotate it. A truncated file gives a thumbnail of the part that exists.
 * libjpeg then prints a warning to stderr, which goes to the application's log.
 */
#ifndef PICTURE_H
#define PICTURE_H

#include <stdbool.h>
#include <stddef.h>

enum {
    PICTURE_LARGEST_THUMBNAIL = 2000,
    PICTURE_MOST_PIXELS = 100 * 1000 * 1000, /* a file of a few kilobytes can claim 65535 x 65535 */
    PICTURE_ERROR_BYTES = 200,               /* size of an error buffer, like JMSG_LENGTH_MAX */
};

struct picture_info {
    unsigned width, height;
    const char *color; /* the colour space: "ycbcr", "grey", ... */
    bool is_progressive;
};

/* Returns a thumbnail whose longer side has `side` pixels. A smaller picture is not enlarged. The caller frees the result. On failure, it returns NULL and
 * writes the reason to `error`. */
unsigned char *picture_thumbnail(const void *jpeg, size_t size, unsigned side, size_t *thumbnail_size, char error[PICTURE_ERROR_BYTES]);

/* On failure, it returns false and writes the reason to `error`. */
bool picture_read_info(const void *jpeg, size_t size, struct picture_info *info, char error[PICTURE_ERROR_BYTES]);

#endif
