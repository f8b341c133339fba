/* layer: base
 * Text for a terminal or a log: wherever it is cut, nothing in the line hides, acts or turns what follows. The first byte is the room. */
#include <assert.h>
#include <stdlib.h>

#include "base/text.h"

enum { LEAST_CAPACITY = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    size_t capacity = LEAST_CAPACITY + (size_t)data[0];
    char *line = malloc(capacity); /* of just this size, for the sanitizer */
    assert(line);
    size_t used = text_show_line(bytes_of(data + 1, size - 1), line, capacity);
    assert(used == strlen(line));
    struct text shown = text_of(bytes_of(line, used));
    for (struct text_piece piece; text_next(&shown, &piece);)
        assert(text_is_harmless(piece.kind));
    free(line);
    return 0;
}
