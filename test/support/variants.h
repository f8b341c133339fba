/*
 * Generates variants of a text, as different editors would save it. The same seed gives the same variant.
 *
 * The sample is ASCII, with \n after each line. Text between \1 and \2 may get quotes of any style. \3 becomes whitespace of any kind, or nothing.
 */
#ifndef TEST_SUPPORT_VARIANTS_H
#define TEST_SUPPORT_VARIANTS_H

#include <stdbool.h>
#include <stddef.h>

enum variant_ways {
    VARIANT_ENCODINGS = 1, /* byte-order marks, UTF-16 */
    VARIANT_ENDS = 2,      /* \r\n, \r; none after the last line, or extra ones */
    VARIANT_BLANKS = 4,    /* whitespace at \3 and at the ends of lines */
    VARIANT_QUOTES = 8,
    VARIANT_ALL = 15,
    VARIANT_QUOTED = 16, /* with VARIANT_QUOTES: the quotes are not optional */
};

struct variant {
    char *bytes;
    size_t size;
    char about[160]; /* describes the variant, for failure messages */
};

struct variant variant_of(const char *sample, unsigned ways, unsigned seed);
void variant_free(struct variant *variant);

#endif
