/*
 * Prints a term for %T, as erlang:display/1 does. The tests of packages compare this text.
 */
#include <inttypes.h>

#include "nif/terms/private.h"

enum { DECIMAL_GROUP = 1000000000 };

/* ---- characters, whose classes are those of Latin-1 ---- */

static bool is_control(unsigned c) {
    return c < ' ' || (c >= 0x80 && c < 0xa0);
}

static bool is_lower(unsigned c) {
    return (c >= 'a' && c <= 'z') || (c >= 0xdf && c <= 0xff && c != 0xf7);
}

static bool is_in_name(unsigned c) {
    return is_lower(c) || (c >= 'A' && c <= 'Z') || (c >= 0xc0 && c <= 0xde && c != 0xd7) || (c >= '0' && c <= '9') || c == '_';
}

/* For a few bytes, fputs takes several times as long. */
static void print_punctuation(FILE *out, const char *text) {
    while (*text)
        putc_unlocked(*text++, out);
}

/* Puts a backslash before the characters in `special`. */
static void print_character(FILE *out, unsigned c, const char *special) {
    static const char controls[] = "\n\f\t\r\b\v", letters[] = "nftrbv";
    if (c && strchr(special, (int)c)) {
        const char *control = strchr(controls, (int)c);
        putc_unlocked('\\', out);
        c = control ? (unsigned)letters[control - controls] : c;
    }
    putc_unlocked((int)c, out);
}

/* ---- terms without parts ---- */

/* Returns the character at this place of valid UTF-8, or some value above 255 for any beyond Latin-1. */
static unsigned latin1_at(const unsigned char *at) {
    return *at < 0x80 ? *at : *at < 0xc4 ? (*at & 3U) << 6 | (at[1] & 0x3fU) : 0x100;
}

static bool is_continuation(unsigned char byte) {
    return (byte & 0xc0) == 0x80;
}

static void print_atom(FILE *out, ERL_NIF_TERM atom) {
    static const char special[] = "'\\\n\f\t\r\b\v";
    size_t size;
    const unsigned char *name = (const unsigned char *)atom_text(atom, &size);
    bool is_plain = size > 0 && is_lower(latin1_at(name));
    for (size_t i = 0; is_plain && i < size; i++)
        is_plain = is_continuation(name[i]) || is_in_name(latin1_at(name + i));
    print_punctuation(out, is_plain ? "" : "'");
    for (size_t i = 0; i < size; i++) {
        unsigned c = is_continuation(name[i]) ? 0x100 : latin1_at(name + i);
        if (is_control(c) && !(c && strchr(special, (int)c))) {
            fprintf(out, "\\%03o", c);
            i += c >= 0x80;
        } else {
            print_character(out, name[i], special);
        }
    }
    print_punctuation(out, is_plain ? "" : "'");
}

static void print_big(FILE *out, const struct big *big) {
    uint32_t *groups = nif_allocate((big->size / 3 + 1) * sizeof *groups); /* the least significant first */
    size_t count = 0;
    for (size_t i = big->size; i > 0; i--) {
        uint64_t carry = big->digits[i - 1];
        for (size_t group = 0; group < count; group++) {
            carry += (uint64_t)groups[group] << 8;
            groups[group] = (uint32_t)(carry % DECIMAL_GROUP);
            carry /= DECIMAL_GROUP;
        }
        if (carry)
            groups[count++] = (uint32_t)carry;
    }
    print_punctuation(out, big->is_negative ? "-" : "");
    for (size_t group = count; group > 0; group--)
        fprintf(out, "%0*" PRIu32, group == count ? 1 : 9, groups[group - 1]);
    free(groups);
}

static void print_bitstring(FILE *out, const struct bitstring *bits) {
    bool is_text = bits->size > 0 && !bits->unused_bits;
    for (size_t i = 0; is_text && i < bits->size; i++)
        is_text = bits->bytes[i] >= ' ' && bits->bytes[i] <= '~';
    print_punctuation(out, is_text ? "<<\"" : "<<");
    for (size_t i = 0; i < bits->size; i++) {
        if (is_text)
            print_character(out, bits->bytes[i], "\"");
        else if (i + 1 == bits->size && bits->unused_bits)
            fprintf(out, "%s%d:%d", i ? "," : "", bits->bytes[i] >> bits->unused_bits, 8 - bits->unused_bits);
        else
            fprintf(out, "%s%d", i ? "," : "", bits->bytes[i]);
    }
    print_punctuation(out, is_text ? "\">>" : ">>");
}

static bool is_string(ERL_NIF_TERM list) {
    for (; tag_of(list) == TAG_CELL; list = cell_of(list)->tail) {
        ERL_NIF_TERM head = cell_of(list)->head;
        unsigned c = (unsigned)small_value(head);
        if (!is_byte(head) || c == 0x7f || (is_control(c) && c != '\t' && c != '\n' && c != '\r'))
            return false;
    }
    return list == TERM_NIL;
}

static void print_string(FILE *out, ERL_NIF_TERM list) {
    putc_unlocked('"', out);
    for (; list != TERM_NIL; list = cell_of(list)->tail)
        print_character(out, (unsigned)small_value(cell_of(list)->head), "\"\n");
    putc_unlocked('"', out);
}

/* ---- the walk ---- */

/* Prints a whole term, or only opens a container. */
static void print_start(FILE *out, ERL_NIF_TERM term, struct steps *open, term_printer *print_other) {
    enum box_kind kind = kind_of(term);
    if (tag_of(term) == TAG_SMALL) {
        fprintf(out, "%" PRIdPTR, small_value(term));
    } else if (tag_of(term) == TAG_ATOM) {
        print_atom(out, term);
    } else if (term == TERM_NIL) {
        print_punctuation(out, "[]");
    } else if (tag_of(term) == TAG_CELL && is_string(term)) {
        print_string(out, term);
    } else if (tag_of(term) == TAG_CELL || kind == BOX_TUPLE || kind == BOX_MAP) {
        print_punctuation(out, kind == BOX_MAP ? "#{" : kind == BOX_TUPLE ? "{" : "[");
        steps_push(open, (struct step){.term = term, .other = kind});
    } else if (kind == BOX_FLOAT) {
        fprintf(out, "%e", ((const struct real *)term)->value);
    } else if (kind == BOX_BIG) {
        print_big(out, (const struct big *)term);
    } else if (kind == BOX_BITSTRING) {
        print_bitstring(out, bitstring_of(term));
    } else {
        print_other(out, term);
    }
}

/* Returns a container's next part with the separator before it, or TERM_NONE. `other` is the container's kind, and a list's `term` is its rest. */
static ERL_NIF_TERM next_part(struct step *step, const char **separator) {
    size_t index = step->index++;
    *separator = index == 0 ? "" : step->other == BOX_MAP && index % 2 ? "=>" : ",";
    if (step->other == BOX_TUPLE)
        return index < compound_of(step->term)->size ? compound_of(step->term)->elements[index] : TERM_NONE;
    if (step->other == BOX_MAP) {
        const struct map_node *pair = index / 2 < map_of(step->term)->size ? map_pair_at(map_of(step->term), index / 2) : NULL;
        return !pair ? TERM_NONE : index % 2 ? pair->value : pair->key;
    }
    ERL_NIF_TERM rest = step->term;
    if (tag_of(rest) == TAG_CELL) {
        step->term = cell_of(rest)->tail;
        return cell_of(rest)->head;
    }
    *separator = "|";
    step->term = TERM_NIL;
    return rest == TERM_NIL ? TERM_NONE : rest;
}

void term_print(FILE *out, ERL_NIF_TERM term, term_printer *print_other) {
    struct steps open;
    steps_init(&open);
    print_start(out, term, &open, print_other);
    while (open.count > 0) {
        const char *separator;
        ERL_NIF_TERM part = next_part(steps_top(&open), &separator);
        if (part == TERM_NONE) {
            putc_unlocked(steps_pop(&open).other == BOX_NONE ? ']' : '}', out);
        } else {
            print_punctuation(out, separator);
            print_start(out, part, &open, print_other);
        }
    }
    steps_fini(&open);
}
