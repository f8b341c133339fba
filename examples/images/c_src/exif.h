/*
 * Reads the orientation of a photo, the one Exif field that web pages need.
 */
#ifndef EXIF_H
#define EXIF_H

#include <stddef.h>

/* Returns the Exif orientation, 1 to 8, or 1 if the file has none. It has a deliberate bug and crashes on some malformed files: see exif.c. */
unsigned exif_rough_orientation(const unsigned char *jpeg, size_t size);

#endif
