#define ZLIB_CONST
#include <hermod/native.h>
#include <zlib.h>

enum { GZIP_FORMAT = 16 + MAX_WBITS };

HM_SOURCE(chunks, binary)

/* Yields what zlib makes of its input. Returns false if the stream has to stop. */
static bool yield_output(z_stream *zlib, int *status) {
    unsigned char output[65536];
    while (zlib->avail_in > 0 || (*status == Z_OK && zlib->avail_out == 0)) {
        if (*status == Z_STREAM_END) /* another gzip member follows */
            inflateReset(zlib);
        zlib->next_out = output;
        zlib->avail_out = sizeof output;
        *status = inflate(zlib, Z_NO_FLUSH);
        if (*status != Z_OK && *status != Z_STREAM_END && *status != Z_BUF_ERROR) {
            hm_fail("%s", zlib->msg ? zlib->msg : zError(*status));
            return false;
        }
        size_t size = sizeof output - zlib->avail_out;
        if (size > 0 && !hm_yield("~b", output, size))
            return false;
    }
    return true;
}

HM_STREAM(inflate, (chunks, input)) {
    z_stream zlib = {0};
    struct hm_text chunk;
    int status = inflateInit2(&zlib, GZIP_FORMAT);
    if (status != Z_OK) {
        hm_fail("%s", zError(status));
        return;
    }
    while (chunks_next(input, &chunk)) {
        zlib.next_in = (const unsigned char *)chunk.at;
        zlib.avail_in = (unsigned)chunk.size;
        if (!yield_output(&zlib, &status))
            break;
    }
    if (status != Z_STREAM_END)
        hm_fail("unexpected end of input"); /* an earlier failure counts instead */
    inflateEnd(&zlib);
}
