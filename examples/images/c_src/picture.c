#include "picture.h"

#include <setjmp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jpeglib.h>

enum { QUALITY = 80 };

/*
 * libjpeg's error handler must not return, so fail() uses longjmp. That loses the local variables of the functions in between.
 * This struct holds everything that must be freed or read after an error. It belongs to the caller of attempt().
 */
struct job {
    struct jpeg_error_mgr errors; /* must be first: fail() gets only this address from libjpeg */
    jmp_buf failed;
    char *error;

    struct jpeg_decompress_struct in;
    struct jpeg_compress_struct out;

    const void *jpeg;
    size_t size;
    unsigned side;
    struct picture_info *info;
    unsigned char *thumbnail;
    unsigned long thumbnail_size;
};

static void fail(j_common_ptr jpeg) {
    struct job *job = (struct job *)jpeg->err;
    job->errors.format_message(jpeg, job->error);
    longjmp(job->failed, 1);
}

/* Runs the steps. Returns false if one failed, with the reason in job->error. */
static bool attempt(struct job *job, void (*steps)(struct job *job)) {
    job->in.err = job->out.err = jpeg_std_error(&job->errors);
    job->errors.error_exit = fail;
    if (setjmp(job->failed)) {
        jpeg_destroy_decompress(&job->in); /* safe even if it was never created, since job started zeroed */
        jpeg_destroy_compress(&job->out);
        free(job->thumbnail);
        return false;
    }
    steps(job);
    jpeg_destroy_decompress(&job->in);
    jpeg_destroy_compress(&job->out);
    return true;
}

static void read_header(struct job *job) {
    jpeg_create_decompress(&job->in);
    jpeg_mem_src(&job->in, job->jpeg, job->size);
    jpeg_read_header(&job->in, TRUE);
}

/* ---- information */

static const char *color_name(J_COLOR_SPACE color) {
    switch (color) {
    case JCS_GRAYSCALE: return "grey";
    case JCS_RGB: return "rgb";
    case JCS_YCbCr: return "ycbcr";
    case JCS_CMYK: return "cmyk";
    case JCS_YCCK: return "ycck";
    default: return "unknown";
    }
}

static void inform(struct job *job) {
    read_header(job);
    job->info->width = job->in.image_width;
    job->info->height = job->in.image_height;
    job->info->color = color_name(job->in.jpeg_color_space);
    job->info->is_progressive = job->in.progressive_mode;
}

bool picture_read_info(const void *jpeg, size_t size, struct picture_info *info, char error[PICTURE_ERROR_BYTES]) {
    struct job job = {.jpeg = jpeg, .size = size, .info = info, .error = error};
    return attempt(&job, inform);
}

/* ---- thumbnails */

static unsigned smaller(unsigned a, unsigned b) {
    return a < b ? a : b;
}

/* Scales one side of the picture, so that the longer side becomes `to`. */
static unsigned scale(unsigned length, unsigned longer, unsigned to) {
    unsigned scaled = (unsigned)(((uint64_t)length * to + longer / 2) / longer);
    return scaled ? scaled : 1;
}

/* libjpeg can decode at 1/8, 2/8 ... of the full size, which saves most of the work. This picks the smallest scale that still has enough pixels. */
static void start_reading(struct jpeg_decompress_struct *in, unsigned width, unsigned height) {
    in->out_color_space = in->num_components == 1 ? JCS_GRAYSCALE : JCS_RGB;
    in->scale_denom = 8;
    for (in->scale_num = 1; in->scale_num < 8; in->scale_num++) {
        jpeg_calc_output_dimensions(in);
        if (in->output_width >= width && in->output_height >= height)
            break;
    }
    jpeg_start_decompress(in);
}

static void start_writing(struct job *job, unsigned width, unsigned height) {
    struct jpeg_compress_struct *out = &job->out;
    /* Allocate for the worst case, as libjpeg-turbo's tjBufSize does. A buffer that jpeg_mem_dest allocates itself would leak after an error. */
    job->thumbnail_size = (width + 15UL) * (height + 15UL) * 3 + 2048;
    job->thumbnail = malloc(job->thumbnail_size);
    jpeg_create_compress(out);
    if (!job->thumbnail) {
        snprintf(job->error, PICTURE_ERROR_BYTES, "Insufficient memory");
        longjmp(job->failed, 1);
    }
    jpeg_mem_dest(out, &job->thumbnail, &job->thumbnail_size);
    out->image_width = width;
    out->image_height = height;
    out->input_components = job->in.output_components;
    out->in_color_space = job->in.out_color_space;
    jpeg_set_defaults(out);
    jpeg_set_quality(out, QUALITY, TRUE);
    jpeg_start_compress(out, TRUE);
}

/*
 * Adds a line of `many` pixels to a line of `few` sums. Each sum gets the share of a pixel that overlaps it.
 * To keep the arithmetic in integers, a pixel is `few` units long and a sum is `many` units long, so both lines have the same length.
 */
static void add_line(uint64_t *sums, unsigned few, const JSAMPLE *pixels, unsigned many, unsigned channels, unsigned weight) {
    unsigned room = many; /* units left in the current sum */
    for (unsigned i = 0; i < many; i++, pixels += channels) {
        unsigned here = smaller(few, room);
        for (unsigned c = 0; c < channels; c++)
            sums[c] += (uint64_t)pixels[c] * here * weight;
        room -= here;
        if (room == 0) {
            sums += channels;
            room = many;
            for (unsigned c = 0; here < few && c < channels; c++)
                sums[c] += (uint64_t)pixels[c] * (few - here) * weight;
            room -= few - here;
        }
    }
}

/* Each thumbnail pixel is the average of the area that it covers. Input lines are split between output lines as add_line() splits pixels. */
static void shrink(struct jpeg_decompress_struct *in, struct jpeg_compress_struct *out) {
    unsigned channels = (unsigned)in->output_components, samples = out->image_width * channels;
    unsigned many = in->output_height, few = out->image_height, room = many;
    uint64_t area = (uint64_t)in->output_width * in->output_height;

    /* libjpeg frees this memory together with the decompressor, even after an error. */
    JSAMPARRAY line = in->mem->alloc_sarray((j_common_ptr)in, JPOOL_IMAGE, in->output_width * channels, 1);
    JSAMPARRAY small = in->mem->alloc_sarray((j_common_ptr)in, JPOOL_IMAGE, samples, 1);
    uint64_t *sums = in->mem->alloc_large((j_common_ptr)in, JPOOL_IMAGE, samples * sizeof *sums);
    memset(sums, 0, samples * sizeof *sums);

    while (in->output_scanline < many) {
        jpeg_read_scanlines(in, line, 1);
        unsigned here = smaller(few, room);
        add_line(sums, out->image_width, line[0], in->output_width, channels, here);
        room -= here;
        if (room == 0) {
            for (unsigned i = 0; i < samples; i++)
                small[0][i] = (JSAMPLE)((sums[i] + area / 2) / area);
            jpeg_write_scanlines(out, small, 1);
            memset(sums, 0, samples * sizeof *sums);
            if (here < few)
                add_line(sums, out->image_width, line[0], in->output_width, channels, few - here);
            room = many - (few - here);
        }
    }
}

static void make_thumbnail(struct job *job) {
    read_header(job);
    unsigned width = job->in.image_width, height = job->in.image_height;
    if ((uint64_t)width * height > PICTURE_MOST_PIXELS) {
        snprintf(job->error, PICTURE_ERROR_BYTES, "Too large: %u x %u pixels", width, height);
        longjmp(job->failed, 1);
    }
    unsigned longer = width > height ? width : height, side = smaller(longer, job->side);
    width = scale(width, longer, side);
    height = scale(height, longer, side);

    start_reading(&job->in, width, height);
    start_writing(job, width, height);
    shrink(&job->in, &job->out);
    jpeg_finish_compress(&job->out);
    jpeg_finish_decompress(&job->in);
}

unsigned char *picture_thumbnail(const void *jpeg, size_t size, unsigned side, size_t *thumbnail_size, char error[PICTURE_ERROR_BYTES]) {
    struct job job = {.jpeg = jpeg, .size = size, .side = side, .error = error};
    if (!attempt(&job, make_thumbnail))
        return NULL;
    *thumbnail_size = job.thumbnail_size;
    return job.thumbnail;
}
