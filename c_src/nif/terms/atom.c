/*
 * Atoms. They are never freed, since libraries keep them in static variables. A lookup takes no lock.
 *
 * The term holds the atom's number. As in the VM it fits into an int, and some libraries rely on that.
 */
#include <pthread.h>

#include "base/bytes.h"
#include "base/utf8.h"
#include "nif/terms/private.h"

enum { FIRST_SLOTS = 1024, ATOM_CACHE_SLOTS = 2039 /* ERTS_USE_ATOM_CACHE_SIZE */ };

struct atom {
    uint32_t hash, number;
    size_t size;
    char text[];
};

/* Open addressing, at most half full. A replaced table is never freed, because another thread may still read it. */
struct atom_table {
    struct atom_table *replaced;
    const struct atom **by_number;
    size_t slot_count;
    struct atom *_Atomic slots[];
};

static struct atom_table *_Atomic atom_table;
static uint32_t atom_count;
static pthread_mutex_t atom_lock = PTHREAD_MUTEX_INITIALIZER;

static const struct atom *atom_of(ERL_NIF_TERM term) {
    return atomic_load(&atom_table)->by_number[term >> TAG_BITS];
}

static ERL_NIF_TERM atom_term(const struct atom *atom) {
    return (ERL_NIF_TERM)atom->number << TAG_BITS | TAG_ATOM;
}

/* FNV-1a. Its low bits depend only on the low bits of the text, so the high half is folded in. */
static uint32_t atom_hash(const char *text, size_t size) {
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < size; i++)
        hash = (hash ^ (uint8_t)text[i]) * 16777619u;
    return hash ^ hash >> 16;
}

ERL_NIF_TERM atom_lookup(const char *utf8, size_t size) {
    struct atom_table *table = atomic_load(&atom_table);
    if (!table)
        return TERM_NONE;
    uint32_t hash = atom_hash(utf8, size);
    for (size_t i = hash;; i++) {
        struct atom *atom = atomic_load(&table->slots[i & (table->slot_count - 1)]);
        if (!atom)
            return TERM_NONE;
        if (atom->hash == hash && bytes_equal(bytes_of(atom->text, atom->size), bytes_of(utf8, size)))
            return atom_term(atom);
    }
}

static void atom_table_insert(struct atom_table *table, struct atom *atom) {
    size_t mask = table->slot_count - 1, i = atom->hash & mask;
    while (atomic_load(&table->slots[i]))
        i = (i + 1) & mask;
    table->by_number[atom->number] = atom;
    atomic_store(&table->slots[i], atom);
}

static struct atom_table *atom_table_with_room(void) {
    struct atom_table *old = atomic_load(&atom_table);
    if (old && atom_count < old->slot_count / 2)
        return old;
    size_t slot_count = old ? 2 * old->slot_count : FIRST_SLOTS;
    struct atom_table *table = nif_allocate(sizeof *table + slot_count * sizeof *table->slots);
    table->replaced = old;
    table->by_number = nif_allocate(slot_count / 2 * sizeof(struct atom *));
    table->slot_count = slot_count;
    for (size_t i = 0; i < slot_count; i++)
        atomic_init(&table->slots[i], NULL);
    for (size_t i = 0; old && i < old->slot_count; i++) {
        struct atom *atom = atomic_load(&old->slots[i]);
        if (atom)
            atom_table_insert(table, atom);
    }
    atomic_store(&atom_table, table);
    return table;
}

ERL_NIF_TERM atom_intern(const char *utf8, size_t size) {
    ERL_NIF_TERM term = atom_lookup(utf8, size);
    if (term != TERM_NONE)
        return term;
    pthread_mutex_lock(&atom_lock);
    term = atom_lookup(utf8, size);
    if (term == TERM_NONE) {
        struct atom *atom = nif_allocate(sizeof *atom + size + 1);
        atom->hash = atom_hash(utf8, size);
        atom->number = atom_count++;
        atom->size = size;
        memcpy(atom->text, utf8, size);
        atom->text[size] = '\0';
        atom_table_insert(atom_table_with_room(), atom);
        term = atom_term(atom);
    }
    pthread_mutex_unlock(&atom_lock);
    return term;
}

bool atom_name_to_utf8(const char *text, size_t size, ErlNifCharEncoding encoding, char utf8[ATOM_MAX_BYTES], size_t *utf8_size) {
    size_t characters = size;
    if (size > ATOM_MAX_BYTES || (encoding != ERL_NIF_LATIN1 && encoding != ERL_NIF_UTF8))
        return false;
    bool is_ascii = bytes_are_ascii(bytes_of(text, size));
    if (!is_ascii && encoding == ERL_NIF_UTF8 && !utf8_valid((const uint8_t *)text, size, &characters))
        return false;
    if (characters > ETF_ATOM_CHARACTERS)
        return false;
    *utf8_size = 0;
    if (!is_ascii && encoding == ERL_NIF_LATIN1) {
        for (size_t i = 0; i < size; i++)
            *utf8_size += utf8_put((uint8_t)text[i], utf8 + *utf8_size);
    } else if (size) {
        memcpy(utf8, text, size);
        *utf8_size = size;
    }
    return true;
}

ERL_NIF_TERM atom_find(const char *text, size_t size, ErlNifCharEncoding encoding) {
    char utf8[ATOM_MAX_BYTES];
    return atom_name_to_utf8(text, size, encoding, utf8, &size) ? atom_lookup(utf8, size) : TERM_NONE;
}

const char *atom_text(ERL_NIF_TERM term, size_t *size) {
    if (tag_of(term) != TAG_ATOM)
        return NULL;
    if (size)
        *size = atom_of(term)->size;
    return atom_of(term)->text;
}

int enif_make_new_atom_len(ErlNifEnv *env, const char *name, size_t len, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding) {
    char utf8[ATOM_MAX_BYTES];
    if (!atom_name_to_utf8(name, len, encoding, utf8, &len))
        return false;
    *atom = atom_intern(utf8, len);
    return true;
}

int enif_make_new_atom(ErlNifEnv *env, const char *name, ERL_NIF_TERM *atom, ErlNifCharEncoding encoding) {
    return enif_make_new_atom_len(env, name, strlen(name), atom, encoding);
}

ERL_NIF_TERM enif_make_atom_len(ErlNifEnv *env, const char *name, size_t len) {
    ERL_NIF_TERM atom;
    return enif_make_new_atom_len(env, name, len, &atom, ERL_NIF_LATIN1) ? atom : enif_make_badarg(env);
}

ERL_NIF_TERM enif_make_atom(ErlNifEnv *env, const char *name) {
    return enif_make_atom_len(env, name, strlen(name));
}

/* Returns false if the term is not an atom, or if the encoding lacks one of its characters. */
static bool atom_name(ERL_NIF_TERM term, ErlNifCharEncoding encoding, char name[ATOM_MAX_BYTES], size_t *size) {
    const uint8_t *at = (const uint8_t *)atom_text(term, size);
    if (!at || (encoding != ERL_NIF_LATIN1 && encoding != ERL_NIF_UTF8))
        return false;
    if (encoding == ERL_NIF_UTF8 || bytes_are_ascii(bytes_of(at, *size))) {
        memcpy(name, at, *size);
        return true;
    }
    const uint8_t *end = at + *size;
    for (*size = 0; at < end;) {
        uint32_t character;
        at += utf8_next(at, end, &character);
        if (character > UINT8_MAX)
            return false;
        name[(*size)++] = (char)character;
    }
    return true;
}

int enif_get_atom_length(ErlNifEnv *env, ERL_NIF_TERM atom, unsigned *len, ErlNifCharEncoding encoding) {
    char name[ATOM_MAX_BYTES];
    size_t size;
    if (!atom_name(atom, encoding, name, &size))
        return false;
    *len = (unsigned)size;
    return true;
}

int enif_get_atom(ErlNifEnv *env, ERL_NIF_TERM atom, char *buf, unsigned len, ErlNifCharEncoding encoding) {
    char name[ATOM_MAX_BYTES];
    size_t size;
    if (!atom_name(atom, encoding, name, &size) || size >= len)
        return 0;
    memcpy(buf, name, size);
    buf[size] = '\0';
    return (int)size + 1;
}

int enif_get_atom_cache_index(ErlNifEnv *env, ERL_NIF_TERM atom, unsigned *index) {
    if (tag_of(atom) != TAG_ATOM)
        return false;
    *index = atom_of(atom)->number % ATOM_CACHE_SLOTS;
    return true;
}

unsigned enif_max_atom_cache_index(void) {
    return ATOM_CACHE_SLOTS - 1;
}
