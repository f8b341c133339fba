/*
 * base/utf8: strict UTF-8 (RFC 3629: no overlong forms, no surrogates, nothing above U+10FFFF), as the BEAM accepts it.
 *
 * Pure functions over borrowed bytes; they never read outside the range. Any thread.
 */
#ifndef HM_BASE_UTF8_H
#define HM_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Decodes the character at `at` (at < end). Returns its length in bytes, or 0 for invalid UTF-8. */
unsigned utf8_next(const uint8_t *at, const uint8_t *end, uint32_t *character);
/* Returns whether the whole range is valid. If it is, sets *characters to the number of characters. `characters` may be NULL. */
bool utf8_valid(const uint8_t *at, size_t size, size_t *characters);
/* Encodes a character. Returns its length (1 to 4 bytes), or 0 for a surrogate or a number that is too large. */
unsigned utf8_put(uint32_t character, char out[4]);

#endif
