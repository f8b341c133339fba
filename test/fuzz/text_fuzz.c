/* layer: base
 * Text for a terminal or a log, truncated at any point, must have no hidden, control or direction-changing characters that affect what follows. The first
 * input byte sets the buffer size. */
#include <assert.h>
#include <stdlib.h>

#include "base/text.h"

enum { LEAST_CAPACITY = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    size_t capacity = LEAST_CAPACITY + (size_t)data[0];
    char *line = malloc(capacity); /* exactly this size, so that the sanitizer sees an overflow */
    assert(line);
    size_t used = text_show_line(bytes_of(data + 1, size - 1), line, capacity);
    assert(used == strlen(line));
    struct text shown = text_of(bytes_of(line, used));
    for (struct text_piece piece; text_next(&shown, &piece);)
        assert(text_is_harmless(piece.kind));
    free(line);
    return 0;
}
