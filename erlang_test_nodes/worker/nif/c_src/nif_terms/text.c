/* Atoms, strings and printf. */
#include <stdio.h>
#include <stdlib.h>

#include "report.h"

static void report_read(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ErlNifCharEncoding encoding) {
    char text[4];
    unsigned length;
    if (TRUTH(enif_get_atom_length(env, a, &length, encoding)))
        NUMBER(length);
    if (NUMBER(enif_get_atom(env, a, text, sizeof text, encoding)))
        TEXT(text);
    if (NUMBER(enif_get_string(env, a, text, sizeof text, encoding)))
        TEXT(text);
    NUMBER(enif_get_string(env, a, text, 0, encoding));
    if (report->release >= OTP_WITH_NIF_2_17 && TRUTH(enif_get_string_length(env, a, &length, encoding)))
        NUMBER(length);
}

/* The first run must not create an atom that the second run then finds. So the suite creates the Latin-1 and UTF-8 atoms first. */
static void report_made(struct report *report, ErlNifEnv *env, const char *name, size_t size, ErlNifCharEncoding encoding) {
    ERL_NIF_TERM atom;
    if (TRUTH(enif_make_existing_atom_len(env, name, size, &atom, encoding)))
        TERM(atom);
    TRUTH(enif_make_existing_atom(env, "an atom that nobody makes", &atom, encoding));
    if (report->release >= OTP_WITH_NIF_2_17 && TRUTH(enif_make_new_atom_len(env, name, size, &atom, encoding)))
        TERM(atom);
    if (report->release >= OTP_WITH_NIF_2_17 && TRUTH(enif_make_new_atom(env, "\xc3\xa4", &atom, encoding)))
        TERM(atom);
    ErlNifEnv *other = enif_alloc_env(); /* invalid UTF-8 raises */
    ERL_NIF_TERM string = enif_make_string_len(other, name, size, encoding);
    if (!TRUTH(enif_is_exception(other, string)))
        TERM(enif_make_copy(env, string));
    enif_free_env(other);
}

/* A is any term, and B a binary. */
void report_text(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    ErlNifBinary name;
    if (!enif_inspect_binary(env, b, &name))
        return;
    report_read(report, env, a, ERL_NIF_LATIN1);
    report_made(report, env, (const char *)name.data, name.size, ERL_NIF_LATIN1);
    if (report->release >= OTP_WITH_NIF_2_17) {
        report_read(report, env, a, UTF8);
        report_made(report, env, (const char *)name.data, name.size, UTF8);
    }
}

static void report_format(struct report *report, const char *format, ...) {
    char cut[8] = "", *text = NULL;
    size_t size = 0;
    va_list arguments;
    FILE *file = open_memstream(&text, &size);
    if (!file)
        return;
    va_start(arguments, format);
    NUMBER(enif_vfprintf(file, format, arguments));
    va_end(arguments);
    fclose(file);
    BYTES(text, size);
    free(text);
    va_start(arguments, format);
    NUMBER(enif_vsnprintf(cut, sizeof cut, format, arguments));
    va_end(arguments);
    TEXT(cut);
}

/* A is a format with one conversion, and B its argument: {int | long | pointer, Integer}, a float or a string. */
void report_formats(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    char format[32], text[32];
    const ERL_NIF_TERM *typed;
    long integer;
    double real;
    int arity;
    if (enif_get_string(env, a, format, sizeof format, ERL_NIF_LATIN1) <= 0)
        return;
    if (enif_get_double(env, b, &real))
        report_format(report, format, real);
    else if (enif_get_string(env, b, text, sizeof text, ERL_NIF_LATIN1) > 0)
        report_format(report, format, text);
    else if (!enif_get_tuple(env, b, &arity, &typed) || !enif_get_long(env, typed[1], &integer))
        return;
    else if (enif_is_identical(typed[0], enif_make_atom(env, "int")))
        report_format(report, format, (int)integer);
    else
        report_format(report, format, integer);
}

/* A is any term. */
void report_printed(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    char text[300];
    enif_snprintf(text, sizeof text, "%T", a);
    BYTES(text, strlen(text));
    NUMBER(enif_fprintf(stdout, "%s", ""));
}
