/* Time, memory, the environment, other libraries and the options of `load`. */
#include <stdio.h>

#include "report.h"

/* These functions come from erl_driver.h and from libraries that the VM links. This library links none of them. */
char *erl_errno_id(int error);
unsigned long adler32(unsigned long sum, const unsigned char *bytes, unsigned size);
double cbrt(double value);
void *cxx_exception_globals(void) __asm__("__cxa_get_globals");

enum { DELAY_HALT = 1, ON_HALT, ON_UNLOAD_THREAD };

static char halt_path[4096];

static void on_halt(void *private_data) {
    FILE *file = *halt_path ? fopen(halt_path, "w") : NULL;
    if (file) {
        fprintf(file, "%d", ((struct report *)private_data)->release);
        fclose(file);
    }
}

static void on_unload_thread(void *private_data) {
}

void options_load(struct report *report, ErlNifEnv *env, ERL_NIF_TERM halt_file) {
    enif_get_string(env, halt_file, halt_path, sizeof halt_path, ERL_NIF_LATIN1);
    if (report->release < OTP_WITH_NIF_2_17)
        return;
    for (int i = 0; i < 2; i++) {
        TRUTH(enif_set_option(env, DELAY_HALT));
        TRUTH(enif_set_option(env, ON_HALT, on_halt));
        if (report->release >= OTP_WITH_UNLOAD_THREAD)
            TRUTH(enif_set_option(env, ON_UNLOAD_THREAD, on_unload_thread));
    }
    TRUTH(enif_set_option(env, 99));
}

static void report_times(struct report *report, ErlNifEnv *env, ErlNifTime value) {
    const ERL_NIF_TERM *parts;
    int arity;
    for (int from = ERL_NIF_SEC; from <= ERL_NIF_NSEC + 1; from++)
        for (int to = ERL_NIF_SEC; to <= ERL_NIF_NSEC + 1; to++)
            NUMBER(enif_convert_time_unit(value, from, to));
    ErlNifTime before = enif_monotonic_time(ERL_NIF_NSEC);
    TRUTH(before != ERL_NIF_TIME_ERROR && before <= enif_monotonic_time(ERL_NIF_NSEC));
    TRUTH(enif_time_offset(ERL_NIF_SEC) != ERL_NIF_TIME_ERROR);
    ERL_NIF_TERM now = enif_now_time(env), cpu = enif_cpu_time(env);
    TRUTH(enif_compare(now, enif_now_time(env)) < 0);
    TRUTH(enif_get_tuple(env, cpu, &arity, &parts) && arity == 3 && enif_compare(cpu, enif_cpu_time(env)) <= 0);
    ERL_NIF_TERM unique = enif_make_unique_integer(env, ERL_NIF_UNIQUE_MONOTONIC), reference = enif_make_ref(env);
    TRUTH(enif_compare(unique, enif_make_unique_integer(env, ERL_NIF_UNIQUE_MONOTONIC)) < 0);
    TRUTH(enif_compare(enif_make_unique_integer(env, ERL_NIF_UNIQUE_POSITIVE), enif_make_int(env, 0)) > 0);
    TRUTH(enif_is_ref(env, reference) && !enif_is_identical(reference, enif_make_ref(env)));
    TRUTH(enif_consume_timeslice(env, 100));
}

static void count_error(void *count, const char *text) {
    *(int *)count += *text != '\0';
}

static void report_libraries(struct report *report, ErlNifEnv *env, const char *path, ErlNifTime value) {
    int errors = 0;
    void *library = enif_dlopen(path, count_error, &errors);
    if (TRUTH(library)) {
        TRUTH(enif_dlsym(library, "nif_init", count_error, &errors));
        TRUTH(enif_dlsym(library, "missing", NULL, NULL));
        TRUTH(enif_dlsym(library, "missing", count_error, &errors));
    }
    NUMBER(errors);
    NUMBER(adler32(1, (const unsigned char *)path, (unsigned)strlen(path)));
    TERM(enif_make_double(env, cbrt((double)value)));
    TRUTH(cxx_exception_globals());
}

static void report_vm(struct report *report, ErlNifEnv *env) {
    ErlNifSysInfo info;
    enif_system_info(&info, sizeof info);
    TEXT(info.erts_version);
    TEXT(info.otp_release);
    NUMBER(info.driver_major_version);
    NUMBER(info.nif_major_version);
    NUMBER(info.scheduler_threads);
    TRUTH(info.thread_support && info.smp_support && info.dirty_scheduler_support);
    NUMBER(enif_thread_type());
    if (report->release >= OTP_WITH_NIF_2_17)
        TRUTH(enif_set_option(env, DELAY_HALT));
}

/* A is an errno value. */
void report_errno(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    int error;
    if (enif_get_int(env, a, &error))
        TEXT(erl_errno_id(error));
}

/* A is a number: a time and a size. B is the name of a library and of an environment variable. */
void report_system(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    char name[4096], value[8];
    ErlNifTime number;
    if (!enif_get_int64(env, a, &number) || enif_get_string(env, b, name, sizeof name, ERL_NIF_LATIN1) <= 0)
        return;
    size_t size = (size_t)number % sizeof value;
    int found = enif_getenv(name, value, &size);
    if (NUMBER((found > 0) - (found < 0)) == 0) /* otherwise the VM does not set the size that erl_nif(3) promises */
        BYTES(value, size + 1);
    char *memory = enif_realloc(strcpy(enif_alloc(5), "kept"), 100000);
    TEXT(memory);
    enif_free(memory);
    report_times(report, env, number);
    report_libraries(report, env, name, number);
    report_vm(report, env);
}
