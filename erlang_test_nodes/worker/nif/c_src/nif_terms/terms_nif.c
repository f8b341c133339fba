/* The functions that Erlang calls, and the library's `load`. */
#include <math.h>
#include <stdlib.h>

#include "report.h"

void report_add(struct report *report, const char *expression, ERL_NIF_TERM value) {
    report->facts = enif_make_list_cell(report->env, enif_make_tuple2(report->env, enif_make_atom(report->env, expression), value), report->facts);
}

long report_number(struct report *report, const char *expression, long value) {
    report_add(report, expression, enif_make_long(report->env, value));
    return value;
}

ERL_NIF_TERM bytes_term(ErlNifEnv *env, const void *bytes, size_t size) {
    ERL_NIF_TERM term;
    unsigned char *copy = enif_make_new_binary(env, size, &term);
    if (size)
        memcpy(copy, bytes, size);
    return term;
}

/* The private data is the report of `load`. */
static int load(ErlNifEnv *env, void **private_data, ERL_NIF_TERM info) {
    static struct report report;
    ErlNifSysInfo system;
    enif_system_info(&system, sizeof system);
    report = (struct report){enif_alloc_env(), enif_make_list(env, 0), (int)strtol(system.otp_release, NULL, 10)};
    resources_load(&report, env);
    options_load(&report, env, info);
    *private_data = &report;
    return 0;
}

void report_load(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    report->facts = enif_make_copy(env, ((struct report *)enif_priv_data(env))->facts);
}

/* facts(Subject, A, B) */
static ERL_NIF_TERM facts(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    static const struct {
        const char *name;
        subject *run;
    } subjects[] = {
        {"terms", report_terms},         {"maps", report_maps},       {"binaries", report_binaries}, {"queues", report_queues},
        {"text", report_text},           {"formats", report_formats}, {"printed", report_printed},   {"processes", report_processes},
        {"resources", report_resources}, {"threads", report_threads}, {"system", report_system},     {"load", report_load},
        {"errno", report_errno},
    };
    struct report report = {env, enif_make_list(env, 0), ((struct report *)enif_priv_data(env))->release};
    for (size_t i = 0; i < sizeof subjects / sizeof *subjects; i++) {
        if (enif_is_identical(argv[0], enif_make_atom(env, subjects[i].name))) {
            subjects[i].run(&report, env, argv[1], argv[2]);
            return report.facts;
        }
    }
    return enif_make_badarg(env);
}

static ERL_NIF_TERM raise_pending(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    static const char long_name[256];
    ERL_NIF_TERM reason = argv[0], made;
    int way = 0, had_exception = enif_has_pending_exception(env, NULL);
    enif_get_int(env, argv[0], &way);
    switch (way) {
    case 1: made = enif_make_badarg(env); break;
    case 2: made = enif_make_double(env, INFINITY); break;
    case 3: made = enif_make_double(env, NAN); break;
    case 4: made = enif_make_atom_len(env, long_name, sizeof long_name); break;
    default: made = enif_raise_exception(env, argv[0]);
    }
    int has_exception = enif_has_pending_exception(env, &reason);
    enif_raise_exception(env, enif_make_tuple5(env, enif_make_int(env, had_exception), enif_make_int(env, has_exception != 0),
                                               enif_make_int(env, enif_is_exception(env, made)), reason, argv[1]));
    return argv[0]; /* ignored, because an exception is pending */
}

/* raise(Way, Flags) raises in a second step. The reason has the type of that step's thread. */
static ERL_NIF_TERM raise_step(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    return raise_pending(env, 2, (ERL_NIF_TERM[]){argv[0], enif_make_int(env, enif_thread_type())});
}

static ERL_NIF_TERM raise_later(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    int flags = 0;
    enif_get_int(env, argv[1], &flags);
    return enif_schedule_nif(env, "raise_step", flags, raise_step, 1, argv);
}

/* copy(Term) is {Copy, whether the two are identical}. The copy has been through another env. */
static ERL_NIF_TERM copy(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[]) {
    ErlNifEnv *other = enif_alloc_env();
    ERL_NIF_TERM copied = enif_make_copy(env, enif_make_copy(other, argv[0]));
    enif_free_env(other);
    return enif_make_tuple2(env, copied, enif_make_int(env, enif_is_identical(copied, argv[0]) != 0));
}

static ErlNifFunc functions[] = {{"facts", 3, facts, 0}, {"raise", 2, raise_later, 0}, {"copy", 1, copy, ERL_NIF_DIRTY_JOB_CPU_BOUND}};

ERL_NIF_INIT(terms_nif, functions, load, NULL, NULL, NULL)
