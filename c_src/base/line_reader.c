#include "base/line_reader.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <hermod/error.h>

#include "base/platform.h"
#include "base/text.h"
#include "base/utf8.h"

enum { NEL = 0x85, NO_BREAK_SPACE = 0xa0, LINE_SEPARATOR = 0x2028, PARAGRAPH_SEPARATOR = 0x2029, MARK = 0xfeff, REPLACEMENT = 0xfffd };

enum { BUFFER_BYTES = 64 * 1024 };

/* ---- bytes ---- */

static bool fill_buffer(struct line_reader *reader) {
    ssize_t size;
    if (!reader->file || reader->has_ended)
        return false;
    do
        size = read(fileno(reader->file), reader->buffer, BUFFER_BYTES);
    while (size < 0 && errno == EINTR);
    reader->has_ended = size <= 0;
    reader->has_failed = size < 0;
    reader->at = reader->buffer;
    reader->left = size > 0 ? (size_t)size : 0;
    return size > 0;
}

static int read_byte(struct line_reader *reader) {
    if (!reader->left && !fill_buffer(reader))
        return EOF;
    reader->left--;
    return (unsigned char)*reader->at++;
}

static int take_byte(struct line_reader *reader) {
    if (!reader->ahead_count)
        return read_byte(reader);
    int byte = reader->ahead[0];
    memmove(reader->ahead, reader->ahead + 1, sizeof *reader->ahead * (size_t)--reader->ahead_count);
    return byte;
}

/* Peeks at the byte at this offset. Reads no more from a pipe than necessary. */
static int look_ahead(struct line_reader *reader, int place) {
    while (reader->ahead_count <= place)
        reader->ahead[reader->ahead_count++] = read_byte(reader);
    return reader->ahead[place];
}

static void drop(struct line_reader *reader, int count) {
    while (count--)
        take_byte(reader);
}

static void find_encoding(struct line_reader *reader) {
    int first = look_ahead(reader, 0);
    reader->encoding = ENCODING_BYTES;
    if (first == 0xef && look_ahead(reader, 1) == 0xbb && look_ahead(reader, 2) == 0xbf) {
        drop(reader, 3);
    } else if (first == 0xff && look_ahead(reader, 1) == 0xfe) {
        reader->encoding = ENCODING_UTF16_LITTLE;
        drop(reader, 2);
    } else if (first == 0xfe && look_ahead(reader, 1) == 0xff) {
        reader->encoding = ENCODING_UTF16_BIG;
        drop(reader, 2);
    }
}

/* ---- lines ---- */

static int take_unit(struct line_reader *reader) {
    int first = take_byte(reader), second = first == EOF ? EOF : take_byte(reader);
    if (second == EOF)
        return EOF;
    return reader->encoding == ENCODING_UTF16_BIG ? first << 8 | second : second << 8 | first;
}

/* Returns the next character of UTF-16 input, or the next byte of other input. */
static int take_character(struct line_reader *reader) {
    if (reader->encoding == ENCODING_BYTES)
        return take_byte(reader);
    int unit = take_unit(reader);
    if (unit < 0xd800 || unit > 0xdfff)
        return unit;
    int low = unit < 0xdc00 ? take_unit(reader) : 0;
    return low >= 0xdc00 && low <= 0xdfff ? 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00) : REPLACEMENT;
}

/* Returns the size of the Unicode line separator that ends the line, or 0 if there is none. */
static size_t separator(const struct line_reader *reader, size_t used) {
    const char *end = reader->line + used;
    if (!reader->paragraphs)
        return 0;
    if (used >= 3 && (memcmp(end - 3, "\xe2\x80\xa8", 3) == 0 || memcmp(end - 3, "\xe2\x80\xa9", 3) == 0))
        return 3;
    return used >= 2 && memcmp(end - 2, "\xc2\x85", 2) == 0 ? 2 : 0;
}

static bool make_room(struct line_reader *reader, size_t used) {
    enum { MOST = 5 }; /* the longest character and a NUL */
    if (reader->capacity - used >= MOST)
        return true;
    size_t capacity = reader->capacity ? 2 * reader->capacity : 128;
    char *line = realloc(reader->line, capacity);
    if (!line)
        return false;
    reader->line = line;
    reader->capacity = capacity;
    return true;
}

static bool is_plain(const struct line_reader *reader) {
    return reader->encoding == ENCODING_BYTES && !reader->paragraphs && !reader->ahead_count && reader->left;
}

/* Copies the bytes before the next line ending, as far as they have been read, and fit. */
static size_t take_run(struct line_reader *reader, size_t used) {
    size_t room = reader->capacity - used - 1, size = reader->left < room ? reader->left : room;
    for (const char *ending = "\n\r", *end; *ending; ending++)
        if ((end = memchr(reader->at, *ending, size)))
            size = (size_t)(end - reader->at);
    memcpy(reader->line + used, reader->at, size);
    reader->at += size;
    reader->left -= size;
    return size;
}

/* A first \n may belong to the previous line. */
bool line_reader_has_line(const struct line_reader *reader) {
    return is_plain(reader) && memchr(reader->at + 1, '\n', reader->left - 1);
}

int line_reader_next(struct line_reader *reader, char **line, size_t *size) {
    size_t used = 0, ending;
    int character;
    if (reader->file && !reader->buffer && !(reader->buffer = malloc(BUFFER_BYTES)))
        return HM_ENOMEM;
    if (reader->encoding == ENCODING_UNKNOWN)
        find_encoding(reader);
    for (bool begun = false;; begun = true) {
        if (!make_room(reader, used))
            return HM_ENOMEM;
        character = take_character(reader);
        if (character == '\n' && reader->after_return && !begun) {
            reader->after_return = false;
            character = take_character(reader);
        }
        reader->after_return = character == '\r';
        if (character == EOF && reader->has_failed)
            return HM_ESYSTEM;
        if (character == EOF && !begun)
            return 0;
        if (character == EOF || character == '\n' || character == '\r')
            break;
        if (reader->encoding == ENCODING_BYTES)
            reader->line[used++] = (char)character;
        else
            used += utf8_put((uint32_t)character, reader->line + used);
        if ((ending = separator(reader, used))) {
            used -= ending;
            break;
        }
        if (is_plain(reader))
            used += take_run(reader, used);
    }
    reader->line[used] = '\0';
    reader->number++;
    *line = reader->line;
    *size = used;
    return 1;
}

void line_reader_close(struct line_reader *reader) {
    if (reader->line)
        platform_wipe(reader->line, reader->capacity);
    if (reader->buffer)
        platform_wipe(reader->buffer, BUFFER_BYTES);
    free(reader->line);
    free(reader->buffer);
    reader->line = reader->buffer = NULL;
    reader->capacity = 0;
}

/* ---- characters ---- */

/* Decodes the Windows-1252 bytes that matter here. Latin-1 has control characters in their place. */
static uint32_t of_windows(unsigned char byte) {
    static const uint16_t quotes[] = {0x2018, 0x2019, 0x201c, 0x201d};
    return byte >= 0x91 && byte <= 0x94 ? quotes[byte - 0x91] : byte == 0x82 ? 0x201a : byte == 0x84 ? 0x201e : byte;
}

static uint32_t character_at(const char *text, size_t *size) {
    const uint8_t *at = (const uint8_t *)text;
    uint32_t character = 0;
    *size = *at ? utf8_next(at, at + strnlen(text, 4), &character) : 0;
    if (*size || !*at)
        return character;
    *size = 1;
    return of_windows(*at);
}

static enum character_kind kind_of(uint32_t c) {
    if ((c >= '\t' && c <= '\r') || c == NEL || c == LINE_SEPARATOR || c == PARAGRAPH_SEPARATOR || text_is_blank(c))
        return CHARACTER_BLANK;
    if ((c > 0 && c < ' ') || c == 0x7f || text_is_unseen(c))
        return CHARACTER_INVISIBLE;
    if (c == '\'' || (c >= 0x2018 && c <= 0x201b) || c == 0x2039 || c == 0x203a)
        return CHARACTER_SINGLE_QUOTE;
    if (c == '"' || (c >= 0x201c && c <= 0x201f) || c == 0xab || c == 0xbb || c == 0xff02)
        return CHARACTER_DOUBLE_QUOTE;
    return CHARACTER_OTHER;
}

enum character_kind line_classify(const char *text, size_t *size) {
    return kind_of(character_at(text, size));
}

static bool is_nothing(enum character_kind kind) {
    return kind == CHARACTER_BLANK || kind == CHARACTER_INVISIBLE;
}

char *line_trim(char *text) {
    size_t size;
    while (is_nothing(line_classify(text, &size)))
        text += size;
    char *end = text + strlen(text);
    while (end > text && (end[-1] <= ' ' || end[-1] > '~')) /* a visible ASCII character is never trimmed, and is no part of another one */
        end--;
    for (char *at = end; *at; at += size)
        if (!is_nothing(line_classify(at, &size)))
            end = at + size;
    *end = '\0';
    return text;
}

void line_simplify(char *text) {
    char *to = text;
    size_t size;
    for (const char *at = text; *at; at += size) {
        enum character_kind kind = line_classify(at, &size);
        if (kind == CHARACTER_OTHER) {
            memmove(to, at, size);
            to += size;
        } else if (kind != CHARACTER_INVISIBLE) {
            *to++ = " '\""[kind == CHARACTER_BLANK ? 0 : kind == CHARACTER_SINGLE_QUOTE ? 1 : 2];
        }
    }
    *to = '\0';
}

bool line_unquote(char *text, char **inside, char **after) {
    size_t first, size;
    enum character_kind quote = line_classify(text, &first);
    if (quote != CHARACTER_SINGLE_QUOTE && quote != CHARACTER_DOUBLE_QUOTE)
        return false;
    for (char *at = text + first; *at; at += size)
        if (line_classify(at, &size) == quote) {
            *at = '\0';
            *inside = text + first;
            *after = at + size;
            return true;
        }
    return false;
}

const char *line_find_strange(const char *text, char *buffer, size_t capacity) {
    size_t size;
    for (const char *at = text; *at; at += size) {
        uint32_t c = character_at(at, &size);
        enum character_kind kind = kind_of(c);
        if (kind == CHARACTER_OTHER || c == ' ' || c == '\t' || c == '\'' || c == '"')
            continue;
        const char *what = c == NO_BREAK_SPACE || c == 0x202f                              ? "a no-break space"
                           : kind == CHARACTER_BLANK                                         ? "an unusual space"
                           : kind == CHARACTER_SINGLE_QUOTE || kind == CHARACTER_DOUBLE_QUOTE              ? "a typographic quote"
                           : c == MARK                                                     ? "a byte-order mark"
                           : c < ' ' || c == 0x7f                                          ? "a control character"
                                                                                           : "an invisible character";
        snprintf(buffer, capacity, "%s (U+%04X)", what, (unsigned)c);
        return buffer;
    }
    return NULL;
}
