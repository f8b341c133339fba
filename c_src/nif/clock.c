#include "nif/clock.h"

#include <time.h>

#include "nif/questions.h"

enum { MILLION = 1000000, BILLION = 1000000000 };

static _Atomic ErlNifTime vm_ahead_ns = INT64_MIN, vm_offset_ns;

static ErlNifTime read_ns(clockid_t id) {
    struct timespec now = {0};
    clock_gettime(id, &now);
    return (ErlNifTime)now.tv_sec * BILLION + now.tv_nsec;
}

void nif_clock_set(ErlNifTime monotonic_ns, ErlNifTime offset_ns) {
    ErlNifTime ahead_ns = monotonic_ns - read_ns(CLOCK_MONOTONIC);
    ErlNifTime known_ns = vm_ahead_ns;
    while (ahead_ns > known_ns && !atomic_compare_exchange_weak(&vm_ahead_ns, &known_ns, ahead_ns))
        continue;
    vm_offset_ns = offset_ns;
}

/* Rounds down, as erlang:convert_time_unit/3 does. */
ErlNifTime enif_convert_time_unit(ErlNifTime value, ErlNifTimeUnit from, ErlNifTimeUnit to) {
    static const ErlNifTime factors[] = {1, 1000, MILLION, BILLION};
    ErlNifTime product;
    if ((unsigned)from > ERL_NIF_NSEC || (unsigned)to > ERL_NIF_NSEC)
        return ERL_NIF_TIME_ERROR;
    if (to < from)
        return value / factors[from - to] - (value % factors[from - to] < 0);
    return __builtin_mul_overflow(value, factors[to - from], &product) ? ERL_NIF_TIME_ERROR : product;
}

/* erl_nif(3) provides the time only on a scheduler thread. */
static ErlNifTime scheduler_time(ErlNifTime ns, ErlNifTimeUnit unit) {
    return enif_thread_type() == ERL_NIF_THR_UNDEFINED ? ERL_NIF_TIME_ERROR : enif_convert_time_unit(ns, ERL_NIF_NSEC, unit);
}

ErlNifTime enif_monotonic_time(ErlNifTimeUnit unit) {
    return scheduler_time(read_ns(CLOCK_MONOTONIC) + vm_ahead_ns, unit);
}

ErlNifTime enif_time_offset(ErlNifTimeUnit unit) {
    return scheduler_time(vm_offset_ns, unit);
}

ERL_NIF_TERM enif_now_time(ErlNifEnv *env) {
    return question_ask(env, "now", TERM_NIL);
}

ERL_NIF_TERM enif_cpu_time(ErlNifEnv *env) {
    ErlNifTime us = read_ns(CLOCK_THREAD_CPUTIME_ID) / 1000;
    return enif_make_tuple(env, 3, enif_make_int64(env, us / MILLION / MILLION), enif_make_int64(env, us / MILLION % MILLION),
                           enif_make_int64(env, us % MILLION));
}
