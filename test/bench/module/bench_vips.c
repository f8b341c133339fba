/* Thumbnails with libvips. The condition lets test/lint read this file without libvips. */
#include <hermod/native.h>

#if __has_include(<glib.h>) && __has_include(<vips/vips.h>)
#include <vips/vips.h>

HM_SETUP((int, cache_size)) {
    if (VIPS_INIT("bench"))
        return hm_fail("%s", vips_error_buffer());
    vips_cache_set_max(cache_size);
}

/* Writes a colour picture of 2 megapixels. */
HM_DEF(void, photo, (string, path)) {
    VipsImage *grey = NULL;
    VipsImage *colour = NULL;
    if (vips_perlin(&grey, 1600, 1250, "cell_size", 16, "uchar", TRUE, NULL) ||
        vips_falsecolour(grey, &colour, NULL) || vips_jpegsave(colour, path, NULL))
        hm_fail("%s", vips_error_buffer());
    VIPS_UNREF(grey);
    VIPS_UNREF(colour);
}

/* Returns the size of the thumbnail in bytes. */
HM_DEF(int64, thumbnail, (string, path)) {
    VipsImage *image = NULL;
    g_autofree void *jpeg = NULL;
    size_t len_bytes = 0;
    if (vips_thumbnail(path, &image, 200, NULL) || vips_jpegsave_buffer(image, &jpeg, &len_bytes, NULL))
        hm_fail("%s", vips_error_buffer());
    VIPS_UNREF(image);
    return (int64_t)len_bytes;
}
#endif
