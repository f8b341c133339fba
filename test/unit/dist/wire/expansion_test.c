/* Each message is written twice, with references and with atoms. The first form must expand to the second, wherever it is cut. */
#include "unit/dist/dist_cmocka.h"

#include "dist/wire/expansion.h"
#include "etf/check.h"

#define TEXT(literal) bytes_of(literal, sizeof(literal) - 1)
#define PUT(literal) put_terms(out, TEXT(literal), atom)

typedef void message_writer(struct writer *out, struct bytes atom);

static size_t padding;

/* '@' stands for the atom. */
static void put_terms(struct writer *out, struct bytes text, struct bytes atom) {
    for (size_t i = 0; i < text.size; i++)
        writer_put(out, text.at[i] == '@' ? atom.at : text.at + i, text.at[i] == '@' ? atom.size : 1);
}

/* The numbers and texts look like references. */
static void put_every_tag(struct writer *out, struct bytes atom) {
    PUT("i\0\0\0\30@aRbR\0R\0FR\0R\0R\0R\0k\0\2R\0m\0\0\0\2R\0M\0\0\0\2\1R\0n\3\0R\0\1o\0\0\0\3\0R\0\1");
    PUT("w\2R\0s\2R\0v\0\2R\0d\0\2R\0X@R\0R\0R\0R\0R\0R\0g@\0\0R\0\0\0\0\0\1x@\0\0\0\0R\0R\0R\0R\0Y@\0\0R\0R\0R\0f@\0\0R\0\1e@\0\0R\0\1");
    PUT("r\0\1@\1\0\0R\0Z\0\2@R\0R\0\0\0R\0R\0R\0q@@a\1t\0\0\0\1@l\0\0\0\1@jC\0\0\0\1\0@@@@");
}

static void put_fun(struct writer *out, struct bytes atom, message_writer *put_variable) {
    size_t field = out->size + 1;
    PUT("p....\0R\0..............\0\0\0\0\0\0\0\1@a\0a\0X@R\0R\0R\0R\0R\0R\0");
    put_variable(out, atom);
    set_be32(out->at + field, (uint32_t)(out->size - field));
}

static void put_inner_fun(struct writer *out, struct bytes atom) {
    put_fun(out, atom, put_every_tag);
}

static void put_nested_funs(struct writer *out, struct bytes atom) {
    PUT("h\2");
    put_fun(out, atom, put_inner_fun);
    PUT("@");
}

static void put_atom_among_numbers(struct writer *out, struct bytes atom) {
    PUT("l\0\0\4\2j");
    for (size_t i = 0; i <= 1024; i++)
        put_terms(out, i == padding ? TEXT("@") : i % 50 ? TEXT("a\1") : TEXT("j"), atom);
    PUT("j");
}

static int expand(struct bytes terms, size_t piece_size, struct writer *all) {
    struct atoms_in *cache = NULL;
    struct expansion expansion;
    struct writer out;
    struct bytes header = TEXT("\x0f\xff\6a@host"), result;
    int error = HM_OK;
    writer_init(&out, 1 << 20);
    writer_init(all, 1 << 20);
    expansion_init(&expansion);
    assert_int_equal(atoms_in_read(&cache, 1, &header, &expansion.atoms), HM_OK);
    for (struct reader r = reader_of(terms); !error && reader_left(&r);) {
        struct bytes next = reader_bytes(&r, piece_size < reader_left(&r) ? piece_size : reader_left(&r));
        error = expansion_add(&expansion, &(struct expansion_piece){next, !reader_left(&r), all->at, all->size}, &out, &result);
        writer_put(all, result.at, result.size);
    }
    expansion_fini(&expansion);
    writer_fini(&out);
    atoms_in_free(cache);
    return error;
}

static void expect_same(message_writer *put, bool cuts) {
    struct writer packed, plain, all;
    size_t size;
    writer_init(&packed, 1 << 20);
    writer_init(&plain, 1 << 20);
    put(&packed, TEXT("R\0"));
    put(&plain, TEXT("w\6a@host"));
    assert_int_equal(check_term(bytes_of(plain.at, plain.size), NULL, &size), HM_OK);
    assert_int_equal(size, plain.size);
    for (size_t piece = cuts ? 1 : packed.size; piece <= packed.size; piece++) {
        assert_int_equal(expand(bytes_of(packed.at, packed.size), piece, &all), HM_OK);
        assert_int_equal(all.size, plain.size);
        assert_memory_equal(all.at, plain.at, plain.size);
        writer_fini(&all);
    }
    writer_fini(&packed);
    writer_fini(&plain);
}

static void every_tag_may_be_cut_anywhere(void **state) {
    (void)state;
    expect_same(put_every_tag, true);
}

static void funs_get_their_new_size(void **state) {
    (void)state;
    expect_same(put_nested_funs, true);
}

static void a_lone_atom_is_found_at_any_place(void **state) {
    (void)state;
    for (padding = 0; padding <= 1024; padding++)
        expect_same(put_atom_among_numbers, false);
}

static void malformed_terms_are_refused(void **state) {
    (void)state;
    struct bytes bad[] = {TEXT("R\1"), TEXT("jR"), TEXT("XR\1............"), TEXT("P"), TEXT("p\0\0\0\4"), TEXT("p\377\377\377\377"),
                          TEXT("p\0\0\0\36.........................R\0")};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct writer all;
        assert_int_equal(expand(bad[i], SIZE_MAX, &all), HM_EBADTERM);
        writer_fini(&all);
    }
}

static void malformed_headers_are_refused(void **state) {
    (void)state;
    struct bytes bad[] = {
        TEXT("\x88"),             /* cut in the flags */
        TEXT("\x88\0\1\1a"),      /* before a slot */
        TEXT("\x88\0\1\1a\2\2b"), /* in a text */
        TEXT("\x08\0\1\1a\2"),    /* an undefined slot */
        TEXT("\x88\0\1\1a\1\1b"), /* one slot for two atoms */
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct atoms_in *cache = NULL;
        struct header_atoms atoms;
        assert_int_equal(atoms_in_read(&cache, 2, &bad[i], &atoms), HM_EBADTERM);
        atoms_in_free(cache);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_tag_may_be_cut_anywhere),     cmocka_unit_test(funs_get_their_new_size),
        cmocka_unit_test(a_lone_atom_is_found_at_any_place), cmocka_unit_test(malformed_terms_are_refused),
        cmocka_unit_test(malformed_headers_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
