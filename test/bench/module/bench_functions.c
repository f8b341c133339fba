/* The same sum as a typed function, as a parallel one, and as a request to a server. bench_functions.erl calls them. */
#include <hermod/native.h>
#include <time.h>

HM_DEF(int64, add, (int64, a), (int64, b)) { return a + b; }
HM_DEF(int64, parallel_add, (int64, a), (int64, b)) { return a + b; }
HM_PARALLEL(parallel_add)

static int64_t thread_cpu_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void spin(int us) {
    for (int64_t end = thread_cpu_us() + us; thread_cpu_us() < end;)
        continue;
}

HM_DEF(void, spin, (int, us)) { spin(us); }
HM_DEF(void, parallel_spin, (int, us)) { spin(us); }
HM_PARALLEL(parallel_spin)

static enum hm_verdict adder_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t a, b;
    return hm_match(request, "{add, ~i, ~i}", &a, &b) ? hm_reply(self, from, "~i", a + b) : HM_UNKNOWN;
}

static const struct hm_server_class adder = {.module = "adder", .call = adder_call};

HM_NATIVE(HM_SERVER("adder", adder))
