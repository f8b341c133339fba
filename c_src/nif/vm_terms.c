/*
 * nif/vm_terms: the functions of erl_nif.h for terms that need the VM: its atom table, its counters, its hashes and its external format.
 */
#include <stdlib.h>

#include "nif/questions.h"

/* A compressed term begins with the version, its tag and its inflated size. */
enum { VERSION_TAG = 131, COMPRESSED_TAG = 80, COMPRESSED_HEAD_BYTES = 6 };

static ERL_NIF_TERM binary_of(ErlNifEnv *env, const void *bytes, size_t size) {
    ERL_NIF_TERM term;
    memcpy(enif_make_new_binary(env, size, &term), bytes, size);
    return term;
}

/* ---- atoms, references and numbers ---- */

static bool vm_has_atom(void *unused, const char *utf8, size_t size) {
    ErlNifEnv env = {0};
    (void)unused;
    bool exists = question_confirm("existing_atom", binary_of(&env, utf8, size));
    enif_clear_env(&env);
    return exists;
}

int enif_make_existing_atom_len(ErlNifEnv *env, const char *name, size_t size, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding) {
    char utf8[ATOM_MAX_BYTES];
    size_t utf8_size;
    ERL_NIF_TERM known = atom_find(name, size, encoding);
    if (known != TERM_NONE) {
        *atom = known;
        return 1;
    }
    return atom_name_to_utf8(name, size, encoding, utf8, &utf8_size) && vm_has_atom(NULL, utf8, utf8_size) &&
           enif_make_new_atom_len(env, utf8, utf8_size, atom, ERL_NIF_UTF8);
}

int enif_make_existing_atom(ErlNifEnv *env, const char *name, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding) {
    return enif_make_existing_atom_len(env, name, strlen(name), atom, encoding);
}

ERL_NIF_TERM enif_make_ref(ErlNifEnv *env) {
    return question_ask(env, "make_ref", TERM_NIL);
}

ERL_NIF_TERM enif_make_unique_integer(ErlNifEnv *env, ErlNifUniqueInteger properties) {
    return question_ask(env, "unique_integer", enif_make_uint(env, properties));
}

ErlNifUInt64 enif_hash(ErlNifHash type, ERL_NIF_TERM term, ErlNifUInt64 salt) {
    ErlNifEnv env = {0};
    ErlNifUInt64 hash = 0;
    if (type == ERL_NIF_INTERNAL_HASH)
        return term_hash(term, (uint32_t)salt);
    if (type == ERL_NIF_PHASH2)
        enif_get_uint64(&env, question_ask(&env, "phash2", term), &hash);
    enif_clear_env(&env);
    return hash;
}

/* ---- the external format ---- */

/* The VM encodes the term. The bytes therefore match its release, and handles have the form that they have in the VM. */
int enif_term_to_binary(ErlNifEnv *caller, ERL_NIF_TERM term, ErlNifBinary *binary) {
    ErlNifEnv env = {0};
    ErlNifBinary answer;
    (void)caller;
    bool is_made = enif_inspect_binary(&env, question_ask(&env, "term_to_binary", term), &answer) && enif_alloc_binary(answer.size, binary);
    if (is_made)
        memcpy(binary->data, answer.data, answer.size);
    enif_clear_env(&env);
    return is_made;
}

/* The VM may have got another name since the worker has started. Returns whether the decoder now knows the name. */
static bool vm_tell_name(struct term_decoder *decoder) {
    ErlNifEnv env = {0};
    const ERL_NIF_TERM *pair;
    int arity;
    bool is_known = enif_get_tuple(&env, question_ask(&env, "node", TERM_NIL), &arity, &pair) && arity == 2 &&
                    enif_get_uint(&env, pair[1], &decoder->vm_creation);
    if (is_known)
        decoder->vm_node = pair[0];
    enif_clear_env(&env);
    return is_known;
}

/* Returns the bytes used, or 0. */
static size_t decode_plain(ErlNifEnv *env, const unsigned char *bytes, size_t size, ERL_NIF_TERM *term, bool is_safe) {
    struct term_decoder decoder = {.atom_exists = is_safe ? vm_has_atom : NULL};
    ERL_NIF_TERM decoded = term_decode(env, bytes, size, &decoder);
    if (decoded != TERM_NONE && decoder.saw_other_node && vm_tell_name(&decoder))
        decoded = term_decode(env, bytes, size, &decoder);
    if (decoded != TERM_NONE && decoder.saw_local_reference) {
        decoded = question_ask(env, "echo", decoded);
        if (enif_is_atom(env, decoded)) /* the answer `false` */
            return 0;
    }
    if (decoded == TERM_NONE)
        return 0;
    *term = decoded;
    return decoder.used_bytes;
}

static size_t decode_compressed(ErlNifEnv *env, const unsigned char *bytes, size_t size, ERL_NIF_TERM *term, bool is_safe) {
    ErlNifEnv scratch = {0};
    ERL_NIF_TERM stream = binary_of(&scratch, bytes + COMPRESSED_HEAD_BYTES, size - COMPRESSED_HEAD_BYTES);
    ERL_NIF_TERM answer = question_ask(&scratch, "inflate", enif_make_tuple(&scratch, 2, enif_make_uint(&scratch, get_be32(bytes + 2)), stream));
    const ERL_NIF_TERM *pair;
    ErlNifBinary inflated;
    unsigned long stream_bytes;
    int arity;
    size_t used = 0;
    if (enif_get_tuple(&scratch, answer, &arity, &pair) && arity == 2 && enif_inspect_binary(&scratch, pair[0], &inflated) &&
        enif_get_ulong(&scratch, pair[1], &stream_bytes)) {
        unsigned char *plain = env_allocate(&scratch, inflated.size + 1);
        plain[0] = VERSION_TAG;
        memcpy(plain + 1, inflated.data, inflated.size);
        if (decode_plain(env, plain, inflated.size + 1, term, is_safe))
            used = COMPRESSED_HEAD_BYTES + stream_bytes;
    }
    enif_clear_env(&scratch);
    return used;
}

size_t enif_binary_to_term(ErlNifEnv *env, const unsigned char *bytes, size_t size, ERL_NIF_TERM *term, unsigned options) {
    if (options != 0 && options != ERL_NIF_BIN2TERM_SAFE)
        return 0;
    bool is_compressed = size > COMPRESSED_HEAD_BYTES && bytes[0] == VERSION_TAG && bytes[1] == COMPRESSED_TAG;
    return (is_compressed ? decode_compressed : decode_plain)(env, bytes, size, term, options != 0);
}
