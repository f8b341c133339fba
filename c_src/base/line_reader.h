/*
 * base/line_reader: reads hand-written files and lines, as editors, spreadsheets and other systems save them.
 *
 * A reader returns each line in UTF-8, without its line ending (\n, \r\n or \r) and without a byte-order mark. UTF-16 needs its mark.
 * The other functions classify characters by their look: unusual whitespace, typographic quotes and
 * invisible characters. Invalid UTF-8 bytes pass unchanged, and are classified as Windows-1252. Any thread, one at a time for each object.
 */
#ifndef HM_BASE_LINE_READER_H
#define HM_BASE_LINE_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

struct line_reader {
    FILE *file;     /* owned by the caller, and read through its descriptor; NULL if `at` holds the whole input */
    const char *at; /* borrowed, or in the buffer */
    size_t left;
    char *buffer;
    bool has_ended, has_failed;
    enum { ENCODING_UNKNOWN, ENCODING_BYTES, ENCODING_UTF16_LITTLE, ENCODING_UTF16_BIG } encoding;
    int ahead[4]; /* bytes that were read but not consumed yet */
    int ahead_count;
    bool after_return; /* a \n that follows belongs to the previous \r */
    bool paragraphs;   /* NEL, U+2028 and U+2029 also end lines: right for settings files, but JSON may contain them */
    char *line;
    size_t capacity;
    unsigned number; /* of the last line, counting from 1 */
};

/* Reads the next line. Start with a zeroed struct, and set `file`, or `at` and `left`, and optionally `paragraphs`. Returns 1 for a line: *line is
 * NUL-terminated and valid until the next call, and *size reveals an embedded NUL. Returns 0 at the end, HM_ENOMEM, or HM_ESYSTEM with errno. */
int line_reader_next(struct line_reader *reader, char **line, size_t *size);
/* True if line_reader_next would not wait for the file. */
bool line_reader_has_line(const struct line_reader *reader);
void line_reader_close(struct line_reader *reader); /* the last line is wiped: it may be a secret */

enum character_kind { CHARACTER_OTHER, CHARACTER_BLANK, CHARACTER_INVISIBLE, CHARACTER_SINGLE_QUOTE, CHARACTER_DOUBLE_QUOTE };

/* Classifies the first character of `text`, and sets *size to its length, which is 0 at the end. */
enum character_kind line_classify(const char *text, size_t *size);

/* Removes whitespace and byte-order marks from both ends. */
char *line_trim(char *text);

/* Replaces all whitespace and quotes with their ASCII forms, and removes invisible characters. Works in place. */
void line_simplify(char *text);

/*
 * Parses a quoted string at the start of `text`. Sets *inside to its NUL-terminated content, and *after to what follows. Accepts any matching
 * pair of quotes: "a", 'a', and typographic ones. If the opening or closing quote is missing, returns false and changes nothing.
 */
bool line_unquote(char *text, char **inside, char **after);

/* Describes the first character that is invisible or looks like another, such as "a no-break space (U+00A0)". Returns NULL if there is none. The
 * result may point into `buffer`. */
const char *line_find_strange(const char *text, char *buffer, size_t capacity);

#endif
