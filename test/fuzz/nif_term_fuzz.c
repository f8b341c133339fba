/* layer: nif */
/* A term that the decoder accepts must equal its copy, even after the copy is encoded and decoded again. No resource may leak. */
#include <stdlib.h>
#include <string.h>

#include "nif/terms/terms.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HANDLE_NUMBER = 7 };

static void require(bool condition) {
    if (!condition)
        abort();
}

static struct counted *find_resource(void *resource, uint64_t number, uint64_t *serial) {
    *serial = number;
    return number == HANDLE_NUMBER ? counted_hold(resource) : NULL;
}

static uint64_t export_resource(void *context, struct counted *resource) {
    return HANDLE_NUMBER;
}

static void set_local_node(void) {
    static const uint8_t pid[] = {131, 88, 119, 3, 'a', '@', 'h', 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1};
    ErlNifEnv env = {0};
    require(terms_set_local_node(term_decode(&env, pid, sizeof pid, &(struct term_decoder){0})));
    enif_clear_env(&env);
}

static ERL_NIF_TERM encode_and_decode(ErlNifEnv *env, ERL_NIF_TERM term, struct term_decoder *decoder) {
    struct term_encoder encoder = {.export_resource = export_resource};
    require(term_encode(&encoder, term));
    struct counted_bytes *frame = counted_bytes_new(encoder.size);
    require(frame);
    size_t count, size = 0;
    const struct iovec *parts = term_encoder_parts(&encoder, &count);
    for (size_t i = 0; i < count; size += parts[i++].iov_len)
        memcpy(frame->bytes + size, parts[i].iov_base, parts[i].iov_len);
    decoder->frame = &frame->counted;
    term = term_decode(env, frame->bytes, size, decoder);
    require(term != TERM_NONE && size == encoder.size && decoder->used_bytes == size);
    counted_release(&frame->counted);
    term_encoder_fini(&encoder);
    return term;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    set_local_node();
    struct counted resource;
    counted_init(&resource, NULL);
    struct term_decoder decoder = {.find_resource = find_resource, .context = &resource};
    ErlNifEnv first = {0}, second = {0};
    ERL_NIF_TERM term = term_decode(&first, data, size, &decoder);
    if (term != TERM_NONE) {
        require(decoder.used_bytes <= size);
        ERL_NIF_TERM copy = enif_make_copy(&second, term);
        require(enif_is_identical(term, copy) && enif_term_size(term) == enif_term_size(copy));
        enif_clear_env(&first);
        term = encode_and_decode(&first, copy, &decoder);
        require(enif_is_identical(term, copy) && enif_compare(copy, term) == 0);
        ErlNifBinary flat;
        enif_inspect_iolist_as_binary(&first, term, &flat);
    }
    enif_clear_env(&first);
    enif_clear_env(&second);
    require(atomic_load(&resource.count) == 1);
    return 0;
}
