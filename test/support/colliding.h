/* Different terms that have the same hm_term_hash. */
#ifndef TEST_COLLIDING_H
#define TEST_COLLIDING_H

#include <hermod/term.h>

enum { COLLIDING_BITS = 10, COLLIDING_TERMS = 1 << COLLIDING_BITS };

/*
 * Builds `format`, whose ~t is a binary with two words for each bit of `number`. The top bit of the first word flips bits 63 and 34 of the
 * hash, and the second word flips them back.
 */
static inline hm_build *colliding_term(const char *format, unsigned number) {
    unsigned char bytes[16 * COLLIDING_BITS + 1] = {0};
    for (unsigned bit = 0; bit < COLLIDING_BITS; bit++)
        if (number >> bit & 1) {
            bytes[16 * bit] = bytes[16 * bit + 8] = 0x80;
            bytes[16 * bit + 11] = 0x04;
        }
    hm_build *binary = hm_build_new(), *build = hm_build_new();
    hm_put_binary(binary, bytes, sizeof bytes);
    hm_put_format(build, format, hm_build_term(binary));
    hm_build_free(binary);
    return build;
}

#endif
