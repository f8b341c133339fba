/*
 * A layer of a neural network as a native Nx.Serving: max(0, x * kernel + bias), in 32-bit floats.
 *
 *     Nx.Serving.batched_run(MyApp.Layer, tensor)      # f32[rows][inputs] in, f32[rows][units] out
 *
 * Nx picks a member of the process group that is named after the serving. It calls Nx.Serving.__distributed_batched_run__(Client, Ref, Name, Input) on that
 * member's node, and takes the exit reason {Ref, Result} as the answer. If the reason is noproc, it picks again (nx/lib/nx/serving.ex).
 * So this file starts a server that joins the group, and exports that function.
 */
#include <ctype.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include <hermod/function.h>
#include <hermod/pg.h>

#define SCOPE "Elixir.Nx.Serving.PG"

enum { ROWS_AT_ONCE = 16, BATCH_ROWS = 4096 };

/* Floats inside a message may be unaligned. */
typedef float any_float __attribute__((aligned(1)));

struct serving {
    char name[HM_ATOM_BYTES];
    uint32_t inputs, units;
    float *kernel, *bias; /* kernel has one row of `units` weights for each input */
    struct request *waiting, **last;
    uint64_t batches; /* batches started so far */
    bool busy;        /* a batch is being computed */
};

struct request {
    struct request *next;
    struct serving *serving;
    hm_pending *pending;
    atomic_bool unwanted; /* the client is gone */
    uint64_t rows;
    hm_build *answer;      /* {Ref, Tensor} */
    const any_float *from; /* inside the call's arguments */
    any_float *to;         /* inside the answer */
};

/* ---- computation, on a worker thread ---- */

struct row {
    const any_float *from;
    any_float *to;
};

/* Computes several rows at once, even from different clients, so that each weight is read from memory only once. */
static void compute(const struct serving *serving, const struct row rows[], size_t count) {
    for (size_t r = 0; r < count; r++)
        memcpy(rows[r].to, serving->bias, serving->units * sizeof(float));
    for (uint32_t i = 0; i < serving->inputs; i++) {
        const float *restrict weights = serving->kernel + (size_t)i * serving->units;
        for (size_t r = 0; r < count; r++) {
            any_float *restrict to = rows[r].to;
            float value = rows[r].from[i];
            for (uint32_t u = 0; u < serving->units; u++)
                to[u] += value * weights[u];
        }
    }
    for (size_t r = 0; r < count; r++)
        for (uint32_t u = 0; u < serving->units; u++)
            rows[r].to[u] = rows[r].to[u] < 0 ? 0 : rows[r].to[u];
}

static void work(void *batch) {
    struct row rows[ROWS_AT_ONCE];
    size_t count = 0;
    const struct serving *serving = ((struct request *)batch)->serving;
    for (struct request *request = batch; request; request = request->next)
        for (uint64_t i = 0; i < request->rows && !request->unwanted && hm_work_is_wanted(); i++) {
            rows[count++] = (struct row){request->from + i * serving->inputs, request->to + i * serving->units};
            if (count == ROWS_AT_ONCE) {
                compute(serving, rows, count);
                count = 0;
            }
        }
    compute(serving, rows, count);
}

/* ---- batches ---- */

static void free_request(struct request *request) {
    hm_build_free(request->answer);
    free(request);
}

/* Finishes a list of requests. A request without an answer exits with noproc, and Nx then asks another member. */
static void finish(struct request *request, bool answered) {
    while (request) {
        struct request *next = request->next;
        if (answered && !request->unwanted) {
            hm_finish_built(request->pending, HM_EXIT, request->answer);
            request->answer = NULL;
        } else {
            hm_finishf(request->pending, HM_EXIT, "noproc");
        }
        free_request(request);
        request = next;
    }
}

/* Takes the oldest waiting requests, until the batch has at least BATCH_ROWS rows. */
static struct request *take_batch(struct serving *serving) {
    struct request *batch = serving->waiting, **end = &serving->waiting;
    for (uint64_t rows = 0; *end && rows < BATCH_ROWS; end = &(*end)->next)
        rows += (*end)->rows;
    serving->waiting = *end;
    *end = NULL;
    if (!serving->waiting)
        serving->last = &serving->waiting;
    return batch;
}

static enum hm_verdict on_computed(hm_process *self, void *batch);

static enum hm_verdict start_batch(hm_process *self, struct serving *serving) {
    while (!serving->busy && serving->waiting) {
        struct request *batch = take_batch(serving);
        serving->busy = hm_work(self, work, on_computed, batch) == 0;
        if (serving->busy)
            serving->batches++;
        else
            finish(batch, false);
    }
    return HM_CONTINUE;
}

static enum hm_verdict on_computed(hm_process *self, void *batch) {
    struct serving *serving = ((struct request *)batch)->serving;
    finish(batch, self != NULL);
    if (!self) /* the server that started this batch has exited */
        return HM_CONTINUE;
    serving->busy = false;
    return start_batch(self, serving);
}

/* ---- the function that Nx calls ---- */

/* Reads f32[rows][inputs] or f32[inputs], in the format of Nx.BinaryBackend. */
static bool read_tensor(struct request *request, hm_term tensor) {
    hm_term shape;
    uint64_t inputs;
    struct hm_text data;
    size_t row = request->serving->inputs * sizeof(float);
    request->rows = 1;
    bool is_ours = hm_match(tensor, "#{type := {f, 32}, shape := ~t, data := #{state := ~b}}", &shape, &data) &&
                   (hm_match(shape, "{~u}", &inputs) || hm_match(shape, "{~u, ~u}", &request->rows, &inputs)) && inputs == request->serving->inputs &&
                   data.size % row == 0 && data.size / row == request->rows;
    request->from = is_ours ? (const void *)data.at : NULL;
    return is_ours;
}

/* Copies the client's tensor struct with a new shape and new data, so that the result has the fields of the client's Nx release. Returns where to write the
 * data. The data comes last, because adding more terms could move it. */
static any_float *put_tensor(hm_build *build, hm_term tensor, const struct request *request) {
    uint64_t units = request->serving->units;
    struct hm_map fields;
    hm_term key, value, first;
    hm_put_map(build, (uint32_t)hm_map_size(tensor));
    for (hm_map_begin(tensor, &fields); hm_map_next(&fields, &key, &value);) {
        if (hm_is_atom(key, "data"))
            continue;
        hm_put_term(build, key);
        if (hm_is_atom(key, "shape") && hm_match(value, "{_, _}"))
            hm_put_format(build, "{~u, ~u}", request->rows, units);
        else if (hm_is_atom(key, "shape"))
            hm_put_format(build, "{~u}", units);
        else if (hm_is_atom(key, "names") && hm_match(value, "[~t, _]", &first))
            hm_put_format(build, "[~t, nil]", first);
        else if (hm_is_atom(key, "names"))
            hm_put_format(build, "[nil]");
        else
            hm_put_term(build, value);
    }
    hm_put_atom(build, "data");
    hm_put_map(build, 2);
    hm_put_atom(build, "__struct__");
    hm_put_atom(build, "Elixir.Nx.BinaryBackend");
    hm_put_atom(build, "state");
    return hm_put_binary_room(build, request->rows * units * sizeof(float));
}

/* Exits as if Nx's own function had raised an ArgumentError. */
static enum hm_outcome refuse(struct hm_function_call *call, const struct serving *serving) {
    char text[200];
    snprintf(text, sizeof text, "expected f32[rows][%u] or f32[%u], with the data in Nx.BinaryBackend (see Nx.backend_transfer/1)", serving->inputs,
             serving->inputs);
    hm_put_format(call->result,
                  "{#{'__struct__' => 'Elixir.ArgumentError', '__exception__' => true, message => ~s},"
                  " [{'Elixir.Nx.Serving', '__distributed_batched_run__', 4, []}]}",
                  text);
    return HM_EXIT;
}

/* The client is the only monitored process, so any DOWN message is about the client. */
static bool on_message(hm_pending *pending, void *request, hm_term message) {
    (void)pending;
    if (!hm_match(message, "{'DOWN', _, process, _, _}"))
        return false;
    ((struct request *)request)->unwanted = true;
    return true;
}

static bool make_answer(struct request *request, hm_term reference, hm_term tensor) {
    request->answer = hm_build_new();
    if (!request->answer)
        return false;
    hm_put_tuple(request->answer, 2);
    hm_put_term(request->answer, reference);
    request->to = put_tensor(request->answer, tensor, request);
    return request->to;
}

/* __distributed_batched_run__(Client, Ref, Name, Input) */
static enum hm_outcome run(struct hm_function_call *call) {
    struct serving *serving = call->argument;
    hm_pid server = hm_whereis(hm_node_of(call->self), serving->name);
    unsigned char room[HM_ATOM_ROOM];
    if (!server.node || !hm_is_atom(call->arguments[2], serving->name)) {
        hm_put_atom(call->result, "noproc");
        return HM_EXIT;
    }
    struct request *request = calloc(1, sizeof *request);
    if (!request)
        return hm_raise(call, "system_limit");
    request->serving = serving;
    request->pending = hm_function_later(call, NULL, request); /* the arguments stay valid and do not move after this */
    if (!request->pending) {
        free_request(request);
        return HM_ERROR;
    }
    if (!read_tensor(request, call->arguments[3])) {
        free_request(request);
        return refuse(call, serving);
    }
    if (!make_answer(request, call->arguments[1], call->arguments[3]) || hm_monitor(call->self, hm_to_pid(call->caller), NULL) != 0 ||
        hm_send(call->self, hm_to_pid(server), hm_atom_in(room, "waiting")) != 0) {
        free_request(request);
        return hm_raise(call, "system_limit");
    }
    hm_on_message(request->pending, on_message);
    *serving->last = request;
    serving->last = &request->next;
    return HM_LATER;
}

/* ---- the server that is in the group ---- */

/* Joins two groups. Nx 0.10 and later use a group that is named after the serving. Nx up to 0.9 uses one group for all servings, whose members answer noproc
 * for a serving that they do not have. */
static int join(hm_process *self, void *arg, hm_pid scope) {
    const struct serving *serving = arg;
    unsigned char room[HM_ATOM_ROOM];
    (void)scope;
    int error = hm_pg_join(hm_node_of(self), SCOPE, hm_atom_in(room, serving->name), hm_self(self));
    return error ? error : hm_pg_join(hm_node_of(self), SCOPE, hm_atom_in(room, "Elixir.Nx.Serving"), hm_self(self));
}

static int init(hm_process *self, void *argument) {
    struct serving *serving = argument;
    serving->busy = false;
    hm_set_data(self, serving);
    return hm_follow(self, SCOPE, join, serving);
}

static enum hm_verdict on_info(hm_process *self, hm_term message) {
    return hm_is_atom(message, "waiting") ? start_batch(self, hm_data(self)) : HM_UNKNOWN;
}

static void terminate(hm_process *self, hm_term reason) {
    struct serving *serving = hm_data(self);
    (void)reason;
    finish(serving->waiting, false);
    serving->waiting = NULL;
    serving->last = &serving->waiting;
}

static void put_state(hm_process *self, hm_build *state) {
    const struct serving *serving = hm_data(self);
    uint64_t waiting = 0;
    for (const struct request *request = serving->waiting; request; request = request->next)
        waiting += !request->unwanted;
    hm_put_format(state, "#{waiting => ~u, batches => ~u}", waiting, serving->batches);
}

static const struct hm_server_class serving_class = {
    .module = "serving",
    .init = init,
    .info = on_info,
    .terminate = terminate,
    .state = put_state,
};

/* ---- start ---- */

/* <<inputs::32-native, units::32-native, kernel::binary, bias::binary>> */
static int load_layer(struct serving *serving, FILE *file) {
    uint32_t shape[2];
    if (fread(shape, sizeof shape, 1, file) != 1 || !shape[0] || !shape[1])
        return HM_EINVAL;
    size_t weights = (size_t)shape[0] * shape[1], count = weights + shape[1];
    float *floats = calloc(count, sizeof *floats);
    if (!floats)
        return HM_ENOMEM;
    if (fread(floats, sizeof *floats, count, file) != count || fgetc(file) != EOF) {
        free(floats);
        return HM_EINVAL;
    }
    serving->inputs = shape[0];
    serving->units = shape[1];
    serving->kernel = floats;
    serving->bias = floats + weights;
    return 0;
}

/* The daemon calls this for `hermod start --load serving.so:NAME=FILE`. In the standalone program, main calls it with --argument NAME=FILE. */
hm_load_function hermod_load;
int hermod_load(hm_node *node, const char *argument) {
    static struct serving serving; /* one per node, because the function can be exported only once */
    static const struct hm_function FUNCTIONS[] = {
        {.module = "Elixir.Nx.Serving", .function = "__distributed_batched_run__", .arity = 4, .handler = run, .argument = &serving},
    };
    const char *equals = strchr(argument, '=');
    FILE *file = equals ? fopen(equals + 1, "rb") : NULL;
    int error = file ? load_layer(&serving, file) : HM_EINVAL;
    if (file)
        fclose(file);
    if (error) {
        fprintf(stderr, "serving: the argument is NAME=FILE, as in MyApp.Layer=layer.f32, and FILE holds a layer: %s\n", hm_strerror(error));
        return error;
    }
    /* A name that starts with a capital letter is an Elixir module. Any other name is a plain atom. */
    snprintf(serving.name, sizeof serving.name, "%s%.*s", isupper((unsigned char)*argument) ? "Elixir." : "", (int)(equals - argument), argument);
    serving.last = &serving.waiting;
    if ((error = hm_pg_start(node, SCOPE)) || (error = hm_export(node, FUNCTIONS, 1)))
        return error;
    return hm_server_start(node, &serving_class, &(struct hm_start){.name = serving.name, .restart = true}, &serving, NULL);
}

int main(int argc, char **argv) {
    return hm_main(argc, argv, hermod_load);
}
