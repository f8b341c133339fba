/*
 * nif/printf: printf with %T for a term. The C library prints every other conversion.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "nif/questions.h"

/* One conversion. Each * in it is replaced by its argument. */
struct conversion {
    char text[64]; /* % and the flags, width and precision */
    size_t size;
    char length[3], letter;
};

/* Also parses the VM's own length modifiers (erl_printf_format.c): bp for a pointer's size, be for a term's size, and b64 for that many bits. Returns the
 * rest of the format. */
static const char *length_parse(char length[3], const char *format) {
    static const struct {
        const char *of_vm, *of_c;
    } lengths[] = {{"bp", "l"}, {"be", "l"}, {"b64", "ll"}, {"b32", ""}, {"b16", "h"}, {"b8", "hh"}};
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        if (strncmp(format, lengths[i].of_vm, strlen(lengths[i].of_vm)) == 0) {
            strcpy(length, lengths[i].of_c);
            return format + strlen(lengths[i].of_vm);
        }
    }
    for (int i = 0; i < 2 && *format && strchr("hlLzjt", *format); i++)
        length[i] = *format++;
    return format;
}

/* Returns the rest of the format, or NULL for a conversion that is too long. As in the VM, an unknown letter is plain text: `letter` is 0 then. */
static const char *conversion_parse(struct conversion *conversion, const char *format, va_list *arguments) {
    enum { RESERVED_BYTES = 16 }; /* for a number, a length and the letter */
    *conversion = (struct conversion){.text = "%", .size = 1};
    for (; *format && strchr("-+ #'0123456789.*", *format); format++) {
        if (conversion->size + RESERVED_BYTES > sizeof conversion->text)
            return NULL;
        int number = *format == '*' ? va_arg(*arguments, int) : 0;
        if (*format != '*')
            conversion->text[conversion->size++] = *format;
        else if (number < 0 && format[-1] == '.')
            conversion->size--; /* a negative precision means no precision */
        else
            conversion->size += (size_t)snprintf(conversion->text + conversion->size, RESERVED_BYTES, "%d", number);
    }
    format = length_parse(conversion->length, format);
    if (*format && strchr("%TspcdiouxXaAeEfFgG", *format))
        conversion->letter = *format++;
    return format;
}

static const char *conversion_format(struct conversion *conversion, const char *length, char letter) {
    snprintf(conversion->text + conversion->size, sizeof conversion->text - conversion->size, "%s%c", length, letter);
    return conversion->text;
}

static void print_by_vm(FILE *out, ERL_NIF_TERM term) {
    ErlNifEnv env = {0};
    ErlNifBinary printed;
    if (enif_inspect_binary(&env, question_ask(&env, "print", term), &printed))
        fwrite(printed.data, 1, printed.size, out);
    enif_clear_env(&env);
}

static void print_term(FILE *out, struct conversion *conversion, ERL_NIF_TERM term) {
    char *text = NULL;
    size_t size;
    bool has_width = conversion->size > 1;
    FILE *target = has_width ? open_memstream(&text, &size) : out;
    if (target && term != TERM_NONE)
        term_print(target, term, print_by_vm);
    if (target && has_width && fclose(target) == 0)
        fprintf(out, conversion_format(conversion, "", 's'), text);
    free(text);
}

/* NOLINTBEGIN(bugprone-branch-clone): the branches differ in the type that va_arg takes */
static void print_integer(FILE *out, struct conversion *conversion, va_list *arguments) {
    const char *length = conversion->length;
    if (strcmp(length, "ll") == 0 || *length == 'L' || *length == 'j')
        fprintf(out, conversion_format(conversion, "ll", conversion->letter), va_arg(*arguments, long long));
    else if (*length && *length != 'h')
        fprintf(out, conversion_format(conversion, "l", conversion->letter), va_arg(*arguments, long));
    else
        fprintf(out, conversion_format(conversion, length, conversion->letter), va_arg(*arguments, int));
}

static void print_conversion(FILE *out, struct conversion *conversion, va_list *arguments) {
    char letter = conversion->letter;
    if (letter == '%')
        fputc('%', out);
    else if (letter == 'T')
        print_term(out, conversion, va_arg(*arguments, ERL_NIF_TERM));
    else if (letter == 'p' && conversion->size == 1)
        fprintf(out, "0x%0*" PRIxPTR, (int)(2 * sizeof(void *)), (uintptr_t)va_arg(*arguments, void *));
    else if (letter == 's' || letter == 'p')
        fprintf(out, conversion_format(conversion, "", letter), va_arg(*arguments, void *));
    else if (strchr("cdiouxX", letter))
        print_integer(out, conversion, arguments);
    else if (*conversion->length == 'L')
        fprintf(out, conversion_format(conversion, "L", letter), va_arg(*arguments, long double));
    else
        fprintf(out, conversion_format(conversion, "", letter), va_arg(*arguments, double));
}
/* NOLINTEND(bugprone-branch-clone) */

/* The caller frees the text. Returns NULL for an invalid format, or if allocation fails. */
static char *text_new(size_t *size, const char *format, va_list given) {
    char *text = NULL;
    FILE *out = open_memstream(&text, size);
    if (!out)
        return NULL;
    bool is_valid = true;
    va_list arguments;
    va_copy(arguments, given);
    while (is_valid && *format) {
        struct conversion conversion;
        format += fwrite(format, 1, strcspn(format, "%"), out);
        if (*format == '%') {
            format = conversion_parse(&conversion, format + 1, &arguments);
            is_valid = format != NULL;
            if (is_valid && conversion.letter)
                print_conversion(out, &conversion, &arguments);
        } else {
            is_valid = !*format;
        }
    }
    va_end(arguments);
    if (fclose(out) == 0 && is_valid)
        return text;
    free(text);
    return NULL;
}

int enif_vfprintf(FILE *file, const char *format, va_list arguments) {
    size_t size;
    char *text = text_new(&size, format, arguments);
    int result = text && fwrite(text, 1, size, file) == size ? (int)size : -1;
    free(text);
    return result;
}

int enif_vsnprintf(char *buffer, size_t capacity, const char *format, va_list arguments) {
    size_t size = 0;
    char *text = text_new(&size, format, arguments);
    int result = text ? (int)size : -1;
    if (capacity) {
        size_t kept = !text ? 0 : size < capacity ? size : capacity - 1;
        memcpy(buffer, text ? text : "", kept);
        buffer[kept] = '\0';
    }
    free(text);
    return result;
}

int enif_fprintf(FILE *file, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int result = enif_vfprintf(file, format, arguments);
    va_end(arguments);
    return result;
}

int enif_snprintf(char *buffer, size_t capacity, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int result = enif_vsnprintf(buffer, capacity, format, arguments);
    va_end(arguments);
    return result;
}
