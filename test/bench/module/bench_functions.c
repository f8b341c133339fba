/* The same sum as a typed function, as a parallel one, and as a request to a server. bench_functions.erl calls them. */
#include <hermod/native.h>
#include <stdlib.h>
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

/* Handles, for bench_handles.erl. */
static int64_t alive;

static void object_free(void *object) {
    alive--;
    free(object);
}

static void *object_new(void) {
    alive++;
    return malloc(1);
}

HM_HANDLE(object, void, object_free)
HM_LIST(objects, object)
HM_LIST(numbers, int64)

HM_DEF(int64, alive) { return alive; }
HM_DEF(object, make) { return object_new(); }

HM_DEF(objects, make_many, (size, count)) {
    void **objects = hm_scratch(count * sizeof *objects);
    for (size_t i = 0; objects && i < count; i++)
        objects[i] = object_new();
    return (struct objects){objects, count};
}

HM_DEF(size, count_objects, (objects, objects)) { return objects.count; }
HM_DEF(size, count_numbers, (numbers, numbers)) { return numbers.count; }

HM_DEF(numbers, echo_numbers, (object, object), (numbers, numbers)) {
    (void)object;
    return numbers;
}

static enum hm_verdict adder_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t a, b;
    return hm_match(request, "{add, ~i, ~i}", &a, &b) ? hm_reply(self, from, "~i", a + b) : HM_UNKNOWN;
}

static const struct hm_server_class adder = {.module = "adder", .call = adder_call};

HM_NATIVE(HM_SERVER("adder", adder))
