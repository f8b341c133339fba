#include <errno.h>
#include <hermod/native.h>
#include <zlib.h>

HM_STREAM(gunzip, (string, path)) {
    char chunk[65536];
    int size, error;
    gzFile file = gzopen(path, "rb");
    if (!file) { hm_fail("%s: %s", path, strerror(errno)); return; }
    if (gzdirect(file)) hm_fail("%s: not in gzip format", path);
    while ((size = gzread(file, chunk, sizeof chunk)) > 0)
        if (!hm_yield("~b", chunk, (size_t)size)) break;
    const char *problem = gzerror(file, &error); /* gzread returns 0 for a truncated file, too */
    if (error != Z_OK) hm_fail("%s", problem);
    gzclose(file);
}
