/*
 * The library of terms_nif.erl calls every function of erl_nif.h, and reports the results. worker_nif_terms_SUITE compares a worker with the VM.
 *
 * A report is a list of {Expression, Value}, the last one first. It holds no value that differs between two runs.
 */
#ifndef TERMS_NIF_REPORT_H
#define TERMS_NIF_REPORT_H

#include <string.h>

#include <erl_nif.h>

struct report {
    ErlNifEnv *env;
    ERL_NIF_TERM facts;
    int release; /* the OTP release */
};

void report_add(struct report *report, const char *expression, ERL_NIF_TERM value);
long report_number(struct report *report, const char *expression, long value);
ERL_NIF_TERM bytes_term(ErlNifEnv *env, const void *bytes, size_t size);

/* These macros need a variable `report`. NUMBER and TRUTH return the value. */
#define TERM(term) report_add(report, #term, term)
#define NUMBER(number) report_number(report, #number, (long)(number))
#define TRUTH(condition) report_number(report, #condition, (condition) != 0)
#define BYTES(bytes, size) report_add(report, #bytes ", " #size, bytes_term(report->env, bytes, size))
#define TEXT(text) report_add(report, #text, enif_make_string(report->env, text, ERL_NIF_LATIN1))

/* The subjects. Each file says what A and B are. */
typedef void subject(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b);
subject report_terms, report_maps, report_binaries, report_queues, report_text, report_formats, report_printed, report_processes, report_resources,
    report_threads, report_system, report_errno, report_load;

/* The library's `load` calls these. report_load reports their results. */
void resources_load(struct report *report, ErlNifEnv *env);
void options_load(struct report *report, ErlNifEnv *env, ERL_NIF_TERM halt_file);

/* erl_nif.h may be older than the VM. The newer functions are weak symbols, so one library works with every release. */
enum { OTP_WITH_NIF_2_17 = 26, OTP_WITH_UNLOAD_THREAD = 27, OTP_WITH_NIF_2_18 = 29 };
#define UTF8 ((ErlNifCharEncoding)2)
#if ERL_NIF_MINOR_VERSION < 17
int enif_get_string_length(ErlNifEnv *env, ERL_NIF_TERM list, unsigned *length, ErlNifCharEncoding encoding);
int enif_make_new_atom(ErlNifEnv *env, const char *name, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding);
int enif_make_new_atom_len(ErlNifEnv *env, const char *name, size_t size, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding);
int enif_set_option(ErlNifEnv *env, int option, ...);
#endif
#if ERL_NIF_MINOR_VERSION < 18
size_t enif_term_size(ERL_NIF_TERM term);
int enif_get_atom_cache_index(ErlNifEnv *env, ERL_NIF_TERM atom, unsigned *index);
unsigned enif_max_atom_cache_index(void);
#endif
#pragma weak enif_get_string_length
#pragma weak enif_make_new_atom
#pragma weak enif_make_new_atom_len
#pragma weak enif_set_option
#pragma weak enif_term_size
#pragma weak enif_get_atom_cache_index
#pragma weak enif_max_atom_cache_index

#endif
