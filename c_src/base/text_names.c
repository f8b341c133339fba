/* Implements the functions of <hermod/text.h> that check and compare names. */
#include <hermod/text.h>

#include <stdlib.h>
#include <utf8proc.h>

#include "base/text.h"
#include "base/utf8.h"

/*
 * Identifies the scripts with look-alike letters by their Unicode blocks, which never change. Returns 0 for any other character. utf8proc has no
 * script data, and Unicode's list of confusables is larger than all other data here.
 */
static int script_of(uint32_t letter) {
    static const struct {
        uint32_t first, last;
        int script;
    } blocks[] = {
        {'A', 0x24F, 'L'},      {0x370, 0x3FF, 'G'},    {0x400, 0x52F, 'C'},    {0x530, 0x58F, 'A'},    {0x13A0, 0x13FF, 'K'}, {0x1C80, 0x1C8F, 'C'},
        {0x1E00, 0x1EFF, 'L'},  {0x1F00, 0x1FFF, 'G'},  {0x2C60, 0x2C7F, 'L'},  {0x2C80, 0x2CFF, 'G'},  {0xA640, 0xA69F, 'C'}, {0xA720, 0xA7FF, 'L'},
        {0xAB70, 0xABBF, 'K'},  {0xFF21, 0xFF5A, 'L'},
    };
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        if (letter >= blocks[i].first && letter <= blocks[i].last)
            return blocks[i].script;
    return 0;
}

/* A word that mixes two such scripts imitates another word. `script` is the script of the word so far. */
static bool is_disguise(uint32_t character, utf8proc_category_t category, int *script) {
    bool is_letter = category >= UTF8PROC_CATEGORY_LU && category <= UTF8PROC_CATEGORY_LO;
    int now = is_letter && character != 0xB5 ? script_of(character) : 0; /* the micro sign stands before Latin units */
    bool is_mixed = now && *script && now != *script;
    if (now || (category >= UTF8PROC_CATEGORY_PC && category <= UTF8PROC_CATEGORY_ZS)) /* punctuation, symbols and spaces end a word */
        *script = now;
    return is_mixed;
}

bool hm_is_name(const void *name, size_t size) {
    struct text text = text_of(bytes_of(name, size));
    struct text_piece piece;
    bool first = true, blank = true;
    int script = 0;
    for (; text_next(&text, &piece); first = false) {
        utf8proc_category_t category = utf8proc_category((utf8proc_int32_t)piece.character);
        bool is_mark = category >= UTF8PROC_CATEGORY_MN && category <= UTF8PROC_CATEGORY_ME;
        blank = text_is_blank(piece.character);
        if (piece.kind != TEXT_SEEN || (first && (blank || is_mark)) || is_disguise(piece.character, category, &script))
            return false;
    }
    return !blank;
}

/* The fast path for ASCII names. It gives utf8proc's result without allocating. */
static size_t fold_ascii(char *folded, size_t capacity, struct bytes name) {
    size_t used = 0;
    if (name.size >= capacity)
        return 0;
    for (size_t i = 0; i < name.size; i++)
        if (name.at[i] != ' ' || (used && folded[used - 1] != ' '))
            folded[used++] = (char)(name.at[i] >= 'A' && name.at[i] <= 'Z' ? name.at[i] | 0x20 : name.at[i]);
    while (used && folded[used - 1] == ' ')
        used--;
    folded[used] = '\0';
    return used;
}

/* Collapses whitespace to single spaces, and trims both ends. */
static size_t fold_blanks(char *folded, size_t capacity, struct bytes name) {
    size_t used = 0;
    bool blank = false;
    for (size_t i = 0; i < name.size;) {
        uint32_t c;
        unsigned size = utf8_next(name.at + i, name.at + name.size, &c);
        if (text_is_blank(c)) {
            blank = used > 0;
        } else {
            if (used + blank + size >= capacity)
                return 0;
            if (blank)
                folded[used++] = ' ';
            memcpy(folded + used, name.at + i, size);
            used += size;
            blank = false;
        }
        i += size;
    }
    folded[used] = '\0';
    return used;
}

size_t hm_fold_name(char *folded, size_t capacity, const void *name, size_t size) {
    enum { SHRINKS = 8 }; /* folding never shrinks a name by this factor; utf8proc sorts marks in quadratic time */
    /* Applies NFKC_Casefold, and maps dashes, quotes and similar characters to ASCII. */
    static const unsigned options = UTF8PROC_STABLE | UTF8PROC_COMPOSE | UTF8PROC_COMPAT | UTF8PROC_CASEFOLD | UTF8PROC_IGNORE | UTF8PROC_LUMP;
    struct bytes bytes = bytes_of(name, size);
    utf8proc_uint8_t *seen = NULL;
    if (bytes_are_ascii(bytes))
        return fold_ascii(folded, capacity, bytes);
    if (size / SHRINKS >= capacity)
        return 0;
    utf8proc_ssize_t seen_size = utf8proc_map(name, (utf8proc_ssize_t)size, &seen, (utf8proc_option_t)options);
    size_t used = seen_size > 0 ? fold_blanks(folded, capacity, bytes_of(seen, (size_t)seen_size)) : 0;
    free(seen);
    return used;
}
