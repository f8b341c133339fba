/*
 * An ordinary NIF library for the benchmark `nifs`. It does the work of three common packages: bcrypt, a thumbnail, and SQLite.
 * A query takes the same steps on the same schedulers as with exqlite.
 */
#include <crypt.h>
#include <erl_nif.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <jpeglib.h>

#include "../../../examples/images/c_src/picture.h"

#define NIF(name) static ERL_NIF_TERM name(ErlNifEnv *env, int argc __attribute__((unused)), const ERL_NIF_TERM argv[] __attribute__((unused)))

enum { PHOTO_WIDTH = 3000, PHOTO_HEIGHT = 2000, MAX_COLUMNS = 8 };

static sqlite3 *database;
static ErlNifResourceType *statement_type;

static ERL_NIF_TERM make_bytes(ErlNifEnv *env, const void *bytes, size_t size) {
    ERL_NIF_TERM term;
    memcpy(enif_make_new_binary(env, size, &term), bytes, size);
    return term;
}

NIF(empty) {
    return enif_make_atom(env, "ok");
}

/* The dirty NIF for the benchmark `native`. */
NIF(echo) {
    (void)env;
    return argv[0];
}

NIF(crash) {
    (void)env;
    abort();
}

/* The CPU time of an OS process. Reading it from /proc would take as long as the calls that are measured. */
NIF(cpu_ns) {
    int pid;
    clockid_t id;
    struct timespec used;
    if (!enif_get_int(env, argv[0], &pid) || clock_getcpuclockid(pid, &id) != 0 || clock_gettime(id, &used) != 0)
        return enif_make_badarg(env);
    return enif_make_int64(env, (ErlNifSInt64)used.tv_sec * 1000000000 + used.tv_nsec);
}

/* Hashes with cost factor 10. */
NIF(bcrypt) {
    static _Thread_local struct crypt_data data;
    const char *hash = crypt_r("correct horse", "$2b$10$abcdefghijklmnopqrstuu", &data);
    return hash ? make_bytes(env, hash, strlen(hash)) : enif_make_badarg(env);
}

/* ---- images ---- */

/* A JPEG file with some noise, so that it has the size of a photograph. */
NIF(photo) {
    static unsigned char line[3 * PHOTO_WIDTH];
    struct jpeg_error_mgr errors;
    struct jpeg_compress_struct jpeg = {.err = jpeg_std_error(&errors)};
    unsigned char *file = NULL, *row = line;
    unsigned long size = 0;
    unsigned seed = 1;
    jpeg_create_compress(&jpeg);
    jpeg_mem_dest(&jpeg, &file, &size);
    jpeg.image_width = PHOTO_WIDTH;
    jpeg.image_height = PHOTO_HEIGHT;
    jpeg.input_components = 3;
    jpeg.in_color_space = JCS_RGB;
    jpeg_set_defaults(&jpeg);
    jpeg_start_compress(&jpeg, TRUE);
    while (jpeg.next_scanline < PHOTO_HEIGHT) {
        for (size_t i = 0; i < sizeof line; i++)
            line[i] = (unsigned char)(i / 64 + jpeg.next_scanline / 32 + (unsigned)rand_r(&seed) % 40);
        jpeg_write_scanlines(&jpeg, &row, 1);
    }
    jpeg_finish_compress(&jpeg);
    jpeg_destroy_compress(&jpeg);
    ERL_NIF_TERM term = make_bytes(env, file, size);
    free(file);
    return term;
}

NIF(thumbnail) {
    ErlNifBinary file;
    char error[PICTURE_ERROR_BYTES];
    size_t size;
    unsigned char *small = enif_inspect_binary(env, argv[0], &file) ? picture_thumbnail(file.data, file.size, 128, &size, error) : NULL;
    ERL_NIF_TERM term = small ? make_bytes(env, small, size) : enif_make_badarg(env);
    free(small);
    return term;
}

/* ---- SQLite ---- */

static sqlite3_stmt **statement_in(ErlNifEnv *env, ERL_NIF_TERM term) {
    void *resource = NULL;
    enif_get_resource(env, term, statement_type, &resource);
    return resource;
}

static void statement_destroy(ErlNifEnv *env, void *resource) {
    (void)env;
    sqlite3_finalize(*(sqlite3_stmt **)resource);
}

NIF(prepare) {
    ErlNifBinary sql;
    sqlite3_stmt *statement;
    if (!enif_inspect_binary(env, argv[0], &sql) || sqlite3_prepare_v2(database, (const char *)sql.data, (int)sql.size, &statement, NULL) != SQLITE_OK)
        return enif_make_badarg(env);
    sqlite3_stmt **resource = enif_alloc_resource(statement_type, sizeof(void *));
    *resource = statement;
    ERL_NIF_TERM term = enif_make_resource(env, resource);
    enif_release_resource(resource);
    return term;
}

NIF(bind) {
    sqlite3_stmt **statement = statement_in(env, argv[0]);
    int position, value;
    if (!statement || !enif_get_int(env, argv[1], &position) || !enif_get_int(env, argv[2], &value))
        return enif_make_badarg(env);
    return enif_make_int(env, sqlite3_bind_int(*statement, position, value));
}

NIF(parameter_count) {
    sqlite3_stmt **statement = statement_in(env, argv[0]);
    return statement ? enif_make_int(env, sqlite3_bind_parameter_count(*statement)) : enif_make_badarg(env);
}

NIF(columns) {
    sqlite3_stmt **statement = statement_in(env, argv[0]);
    if (!statement)
        return enif_make_badarg(env);
    ERL_NIF_TERM names = enif_make_list(env, 0);
    for (int column = sqlite3_column_count(*statement) - 1; column >= 0; column--) {
        const char *name = sqlite3_column_name(*statement, column);
        names = enif_make_list_cell(env, make_bytes(env, name, strlen(name)), names);
    }
    return names;
}

static ERL_NIF_TERM make_cell(ErlNifEnv *env, sqlite3_stmt *statement, int column) {
    switch (sqlite3_column_type(statement, column)) {
    case SQLITE_INTEGER: return enif_make_int64(env, sqlite3_column_int64(statement, column));
    case SQLITE_FLOAT: return enif_make_double(env, sqlite3_column_double(statement, column));
    default: return make_bytes(env, sqlite3_column_text(statement, column), (size_t)sqlite3_column_bytes(statement, column));
    }
}

/* The last row comes first. */
NIF(rows) {
    sqlite3_stmt **statement = statement_in(env, argv[0]);
    ERL_NIF_TERM all = enif_make_list(env, 0), cells[MAX_COLUMNS];
    int count = statement ? sqlite3_column_count(*statement) : 0;
    if (count == 0 || count > MAX_COLUMNS)
        return enif_make_badarg(env);
    while (sqlite3_step(*statement) == SQLITE_ROW) {
        for (int column = 0; column < count; column++)
            cells[column] = make_cell(env, *statement, column);
        all = enif_make_list_cell(env, enif_make_list_from_array(env, cells, (unsigned)count), all);
    }
    return all;
}

NIF(in_transaction) {
    return enif_make_atom(env, sqlite3_get_autocommit(database) ? "false" : "true");
}

NIF(changes) {
    return enif_make_int(env, sqlite3_changes(database));
}

/* A call creates the table, so that creating it does not count as restart time. */
NIF(fill) {
    static const char SQL[] = "create table items (id integer primary key, name text, price real);"
                              "create table orders (id integer primary key, item, buyer, count, made, changed);"
                              "with recursive n(i) as (select 1 union all select i + 1 from n where i < 10000)"
                              "insert into items select i, 'the item with the number ' || i, i * 0.25 from n";
    bool is_made = sqlite3_open(":memory:", &database) == SQLITE_OK && sqlite3_exec(database, SQL, NULL, NULL, NULL) == SQLITE_OK;
    return is_made ? enif_make_atom(env, "ok") : enif_make_badarg(env);
}

static int load(ErlNifEnv *env, void **private, ERL_NIF_TERM info) {
    (void)private, (void)info;
    statement_type = enif_open_resource_type(env, NULL, "statement", statement_destroy, ERL_NIF_RT_CREATE, NULL);
    return statement_type == NULL;
}

static ErlNifFunc functions[] = {
    {"empty", 0, empty, 0},
    {"echo", 1, echo, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"cpu_ns", 1, cpu_ns, 0},
    {"crash", 0, crash, 0},
    {"bcrypt", 0, bcrypt, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"photo", 0, photo, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"thumbnail", 1, thumbnail, ERL_NIF_DIRTY_JOB_CPU_BOUND},
    {"fill", 0, fill, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"prepare", 1, prepare, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"parameter_count", 1, parameter_count, 0},
    {"bind", 3, bind, 0},
    {"columns", 1, columns, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"rows", 1, rows, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"in_transaction", 0, in_transaction, ERL_NIF_DIRTY_JOB_IO_BOUND},
    {"changes", 0, changes, ERL_NIF_DIRTY_JOB_IO_BOUND},
};

ERL_NIF_INIT(bench_nif, functions, load, NULL, NULL, NULL)
