/* Binaries, the external format and I/O queues. */
#include "report.h"

static void report_decoded(struct report *report, ErlNifEnv *env, const unsigned char *bytes, size_t size) {
    ERL_NIF_TERM decoded;
    if (NUMBER(enif_binary_to_term(env, bytes, size, &decoded, ERL_NIF_BIN2TERM_SAFE)))
        TERM(decoded);
    if (NUMBER(enif_binary_to_term(env, bytes, size, &decoded, 0)))
        TERM(decoded);
}

static void report_resized(struct report *report, ErlNifEnv *env, const ErlNifBinary *given) {
    ErlNifBinary own;
    if (!TRUTH(enif_alloc_binary(given->size, &own)))
        return;
    memcpy(own.data, given->data, given->size);
    if (TRUTH(enif_realloc_binary(&own, given->size + 100)))
        memset(own.data + given->size, 'x', 100);
    TRUTH(enif_realloc_binary(&own, given->size + 1));
    TERM(enif_make_binary(env, &own));
}

/* A and B are any terms. */
void report_binaries(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    ErlNifBinary binary;
    if (TRUTH(enif_inspect_iolist_as_binary(env, enif_make_list_cell(env, a, b), &binary)))
        BYTES(binary.data, binary.size);
    if (TRUTH(enif_inspect_iolist_as_binary(env, a, &binary)))
        report_resized(report, env, &binary);
    if (TRUTH(enif_inspect_binary(env, a, &binary))) {
        TERM(enif_make_sub_binary(env, a, binary.size / 3, binary.size / 2));
        report_decoded(report, env, binary.data, binary.size);
        if (TRUTH(enif_realloc_binary(&binary, binary.size / 2)))
            TERM(enif_make_binary(env, &binary));
    }
    if (TRUTH(enif_term_to_binary(env, a, &binary))) {
        NUMBER(binary.size);
        report_decoded(report, env, binary.data, binary.size);
        report_decoded(report, env, binary.data, binary.size - 1);
        enif_release_binary(&binary);
    }
}

/* The VM joins small binaries, so only the bytes count, and not where parts end. */
static void report_parts(struct report *report, ErlNifEnv *env, const SysIOVec *parts, int count) {
    ERL_NIF_TERM list = enif_make_list(env, 0);
    ErlNifBinary joined;
    while (count-- > 0)
        list = enif_make_list_cell(env, bytes_term(env, parts[count].iov_base, parts[count].iov_len), list);
    if (enif_inspect_iolist_as_binary(env, list, &joined))
        BYTES(joined.data, joined.size);
}

static void report_queue(struct report *report, ErlNifEnv *env, ErlNifIOVec *vector, size_t number) {
    ErlNifIOQueue *queue = enif_ioq_create(ERL_NIF_IOQ_NORMAL);
    ErlNifBinary own, first;
    ERL_NIF_TERM head;
    size_t size;
    int count;
    TRUTH(enif_ioq_peek_head(env, queue, &size, &head));
    TRUTH(enif_ioq_enqv(queue, vector, number));
    if (enif_alloc_binary(3, &own)) {
        memcpy(own.data, "end", 3);
        TRUTH(enif_ioq_enq_binary(queue, &own, number % 3));
    }
    NUMBER(enif_ioq_size(queue));
    if (TRUTH(enif_ioq_deq(queue, number, &size)))
        NUMBER(size);
    const SysIOVec *parts = enif_ioq_peek(queue, &count);
    report_parts(report, env, parts, count);
    if (TRUTH(enif_ioq_peek_head(env, queue, &size, &head)) && enif_inspect_binary(env, head, &first))
        TRUTH(first.size == size && size == parts->iov_len && memcmp(first.data, parts->iov_base, size) == 0);
    enif_ioq_destroy(queue);
}

/* A is mostly a list of binaries. B is a number: of elements to inspect, and of bytes to skip and to take. */
void report_queues(struct report *report, ErlNifEnv *env, ERL_NIF_TERM a, ERL_NIF_TERM b) {
    ErlNifIOVec own, *vector = &own;
    ERL_NIF_TERM tail;
    unsigned number = 0;
    enif_get_uint(env, b, &number);
    if (TRUTH(enif_inspect_iovec(env, number, a, &tail, &vector))) {
        TERM(tail);
        NUMBER(vector->size);
        report_parts(report, env, vector->iov, vector->iovcnt);
    }
    vector = NULL;
    if (TRUTH(enif_inspect_iovec(NULL, 1000, a, &tail, &vector))) {
        report_queue(report, env, vector, number);
        enif_free_iovec(vector);
    }
}
