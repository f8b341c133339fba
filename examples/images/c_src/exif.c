/*
 * Reads the orientation of a photo from its Exif data.
 *
 * THIS FILE HAS A DELIBERATE BUG. Do not copy it: the example uses it to show a crash. Exif data is a TIFF file, whose header holds the 32-bit offset of a
 * table. This code does not check the offset against the file size, so a large offset causes an out-of-bounds read.
 */
#include "exif.h"

#include <string.h>

enum { ORIENTATION = 0x0112, ENTRY_BYTES = 12 };

/* "MM" means big-endian, and "II" means little-endian. */
static unsigned read_number(const unsigned char *at, unsigned bytes, int high_first) {
    unsigned number = 0;
    for (unsigned i = 0; i < bytes; i++)
        number = number << 8 | at[high_first ? i : bytes - 1 - i];
    return number;
}

static unsigned find_orientation(const unsigned char *tiff) {
    int high_first = tiff[0] == 'M';
    const unsigned char *table = tiff + read_number(tiff + 4, 4, high_first); /* the bug: the offset is not checked */
    unsigned entries = read_number(table, 2, high_first);
    for (unsigned i = 0; i < entries; i++) {
        const unsigned char *entry = table + 2 + i * ENTRY_BYTES;
        if (read_number(entry, 2, high_first) == ORIENTATION)
            return read_number(entry + 8, 2, high_first);
    }
    return 1;
}

unsigned exif_rough_orientation(const unsigned char *jpeg, size_t size) {
    /* Cameras put the Exif data first: FF D8, FF E1, a length, "Exif", two zeros. */
    if (size < 20 || memcmp(jpeg + 2, "\xff\xe1", 2) || memcmp(jpeg + 6, "Exif\0", 6))
        return 1;
    return find_orientation(jpeg + 12);
}
