#include "http/listing.h"

#include <string.h>

enum { ROW_BYTES = 16 * 1024, MOST_COLUMNS = 12 };

static void rows_clear(struct listing_rows *rows) {
    while (rows->count)
        block_release(rows->at[--rows->count].json);
    rows->total = rows->found = 0;
}

void listing_clear(struct listing *listing) {
    rows_clear(&listing->walked);
    rows_clear(&listing->complete);
    listing->has_complete = false;
    listing->place = 0;
}

static uint64_t rows_floor(const struct listing_rows *rows) {
    return rows->count == SCAN_ROWS ? rows->at[SCAN_ROWS - 1].rank : 0;
}

void listing_put_request(const struct listing *listing, const char *search, hm_build *request) {
    hm_put_format(request, "{scan, ~s, ~u, ~u}", search, listing->place, rows_floor(&listing->walked));
}

static bool cell_put(struct json *json, char column, hm_term value) {
    struct hm_text name;
    uint64_t integer;
    double real;
    if (column == 't')
        json_term(json, value, LISTING_TEXT_BYTES);
    else if (column == 'n' && (hm_get_atom(value, &name) || hm_match(value, "~b", &name)))
        json_text(json, name);
    else if (column == 'u' && hm_get_uint64(value, &integer))
        json_unsigned(json, integer);
    else if (column == 'r')
        json_real(json, hm_get_double(value, &real) ? real : __builtin_nan(""));
    else
        return false;
    return true;
}

static int row_make_json(const struct listing_format *format, hm_term row, struct block **made) {
    hm_term cells[MOST_COLUMNS];
    struct writer out;
    struct json json = {.out = &out};
    unsigned count = (unsigned)strlen(format->columns);
    bool is_valid = hm_tuple_elements(row, count, cells);
    writer_init(&out, ROW_BYTES);
    if (!format->is_bare)
        json_begin(&json, '[');
    if (format->prefix)
        json_string(&json, format->prefix);
    for (unsigned i = 0; i < count && is_valid; i++)
        is_valid = cell_put(&json, format->columns[i], cells[i]);
    if (!format->is_bare)
        json_end(&json, ']');
    *made = is_valid && !out.error ? block_copy(bytes_of(out.at, out.size)) : NULL;
    writer_fini(&out);
    return *made ? HM_OK : is_valid ? HM_ENOMEM : HM_EBADTERM;
}

static void rows_insert(struct listing_rows *rows, struct listing_row row) {
    if (rows->count == SCAN_ROWS)
        block_release(rows->at[--rows->count].json);
    size_t at = rows->count++;
    for (; at > 0 && rows->at[at - 1].rank < row.rank; at--)
        rows->at[at] = rows->at[at - 1];
    rows->at[at] = row;
}

int listing_take(struct listing *listing, const struct listing_format *format, hm_term reply, uint64_t *cost_ns) {
    struct listing_rows *walked = &listing->walked;
    struct hm_list left;
    hm_term list, ranked, tuple;
    uint64_t found;
    if (!hm_match(reply, "{~t, ~u, ~u, ~u, ~u}", &list, &walked->total, &found, &listing->place, cost_ns) || !hm_list_begin(list, &left))
        return HM_EBADTERM;
    walked->found += found;
    while (hm_list_next(&left, &ranked)) {
        struct listing_row row;
        if (!hm_match(ranked, "{~u, ~t}", &row.rank, &tuple))
            return HM_EBADTERM;
        if (row.rank <= rows_floor(walked))
            continue;
        int error = row_make_json(format, tuple, &row.json);
        if (error)
            return error;
        rows_insert(walked, row);
    }
    if (listing->place)
        return HM_OK;
    rows_clear(&listing->complete);
    listing->complete = *walked;
    listing->has_complete = true;
    walked->count = walked->total = walked->found = 0;
    return HM_OK;
}

const struct listing_rows *listing_shown(const struct listing *listing) {
    return listing->has_complete ? &listing->complete : &listing->walked;
}
