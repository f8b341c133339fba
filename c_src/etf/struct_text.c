#include "etf/struct_text.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    YEAR_MAX = 999999,
    OFFSET_MAX = 99 * 3600, /* seconds; real offsets are at most 14 hours */
    DECIMAL_DIGITS = 6178,  /* Decimal refuses to write more */
};

/* ---- fields ---- */

/* Works like a reader: the first missing or out-of-range field sets `failed`. */
struct fields {
    hm_term structure;
    bool is_key;
    bool failed;
};

static int take_number(struct fields *fields, const char *name, int least, int most) {
    hm_term field;
    int64_t number = 0;
    if (!hm_map_get_atom(fields->structure, name, &field) || !hm_get_int64(field, &number) || number < least || number > most) {
        fields->failed = true;
        return 0;
    }
    return (int)number;
}

/* Other calendars would have to be converted, by code that only their applications have. */
static bool has_iso_calendar(hm_term structure) {
    hm_term calendar;
    return hm_map_get_atom(structure, "calendar", &calendar) && hm_is_atom(calendar, "Elixir.Calendar.ISO");
}

/* ---- the calendar ---- */

static void write_date(struct fields *fields, struct writer *out) {
    char text[32];
    int year = take_number(fields, "year", -YEAR_MAX, YEAR_MAX);
    int month = take_number(fields, "month", 1, 12);
    int day = take_number(fields, "day", 1, 31);
    int size = snprintf(text, sizeof text, "%s%04d-%02d-%02d", year < 0 ? "-" : "", abs(year), month, day);
    writer_put(out, text, (size_t)size);
}

/* {5, 3} means 5 microseconds with a precision of 3 digits: ".000". */
static void write_fraction(struct fields *fields, struct writer *out) {
    hm_term field;
    int64_t microseconds, precision;
    char text[16];
    if (!hm_map_get_atom(fields->structure, "microsecond", &field) || !hm_match(field, "{~i, ~i}", &microseconds, &precision) ||
        microseconds < 0 || microseconds > 999999 || precision < 0 || precision > 6) {
        fields->failed = true;
        return;
    }
    snprintf(text, sizeof text, ".%06d", (int)microseconds);
    if (precision)
        writer_put(out, text, 1 + (size_t)precision);
}

static void write_time(struct fields *fields, struct writer *out) {
    char text[32];
    int hour = take_number(fields, "hour", 0, 23);
    int minute = take_number(fields, "minute", 0, 59);
    int second = take_number(fields, "second", 0, 60);
    int size = snprintf(text, sizeof text, "%02d:%02d:%02d", hour, minute, second);
    writer_put(out, text, (size_t)size);
    write_fraction(fields, out);
}

static void write_naive(struct fields *fields, struct writer *out) {
    write_date(fields, out);
    writer_u8(out, fields->is_key ? ' ' : 'T');
    write_time(fields, out);
}

static struct bytes take_text(struct fields *fields, const char *name) {
    hm_term field;
    const void *text;
    size_t size;
    if (hm_map_get_atom(fields->structure, name, &field) && hm_get_binary(field, &text, &size) && hm_is_utf8(text, size))
        return bytes_of(text, size);
    fields->failed = true;
    return bytes_of("", 0);
}

/* Writes "+01:00", or in a key "+01:00 CET Europe/Berlin". Only the zone UTC gets Z: London in winter is +00:00. */
static void write_zone(struct fields *fields, struct writer *out) {
    char text[16];
    int utc = take_number(fields, "utc_offset", -OFFSET_MAX, OFFSET_MAX);
    int all = utc + take_number(fields, "std_offset", -OFFSET_MAX, OFFSET_MAX);
    struct bytes zone = take_text(fields, "time_zone");
    bool is_utc = bytes_equal(zone, bytes_of("Etc/UTC", 7));
    if (is_utc && utc == 0 && all == 0) {
        writer_u8(out, 'Z');
        return;
    }
    int size = snprintf(text, sizeof text, "%c%02d:%02d", all < 0 ? '-' : '+', abs(all) / 3600, abs(all) / 60 % 60);
    writer_put(out, text, (size_t)size);
    if (fields->is_key && !is_utc) {
        struct bytes short_name = take_text(fields, "zone_abbr");
        writer_u8(out, ' ');
        writer_put(out, short_name.at, short_name.size);
        writer_u8(out, ' ');
        writer_put(out, zone.at, zone.size);
    }
}

static void write_date_time(struct fields *fields, struct writer *out) {
    write_naive(fields, out);
    write_zone(fields, out);
}

/* ---- Decimal ---- */

static void write_zeros(struct writer *out, int count) {
    while (count-- > 0)
        writer_u8(out, '0');
}

/* Writes digits * 10^exponent without an exponent. */
static void place_point(const char *digits, int exponent, struct writer *out) {
    int count = (int)strlen(digits);
    int whole = count + exponent; /* digits before the point */
    if (exponent >= 0) {
        writer_put(out, digits, (size_t)count);
        write_zeros(out, exponent);
    } else if (whole > 0) {
        writer_put(out, digits, (size_t)whole);
        writer_u8(out, '.');
        writer_put(out, digits + whole, (size_t)-exponent);
    } else {
        writer_put(out, "0.", 2);
        write_zeros(out, -whole);
        writer_put(out, digits, (size_t)count);
    }
}

/* Like place_point, but uses scientific notation if the exponent is positive or the number is very small: 1.5E+9. */
static void place_exponent(const char *digits, int exponent, struct writer *out) {
    char power[16];
    int count = (int)strlen(digits);
    int whole = exponent + count - 1;
    if (exponent == 0 || (exponent < 0 && whole >= -6)) {
        place_point(digits, exponent, out);
        return;
    }
    writer_u8(out, (uint8_t)*digits);
    if (count > 1) {
        writer_u8(out, '.');
        writer_put(out, digits + 1, (size_t)count - 1);
    }
    writer_put(out, power, (size_t)snprintf(power, sizeof power, "E%s%d", exponent > 0 ? "+" : "", whole));
}

static int write_finite(hm_term coefficient, int exponent, bool is_key, struct writer *out) {
    char *digits;
    if (hm_term_type(coefficient) != HM_TYPE_INTEGER)
        return HM_EBADTERM;
    int error = hm_term_print(coefficient, HM_SYNTAX_ERLANG, 0, &digits);
    if (error)
        return error;
    if (digits[0] == '-')
        error = HM_EBADTERM;
    else if (abs(exponent) > DECIMAL_DIGITS || strlen(digits) > DECIMAL_DIGITS)
        error = HM_ELIMIT;
    else
        (is_key ? place_exponent : place_point)(digits, exponent, out);
    free(digits);
    return error ? error : out->error;
}

static int write_decimal(hm_term decimal, bool is_key, struct writer *out) {
    struct fields fields = {decimal, is_key, false};
    hm_term coefficient;
    int sign = take_number(&fields, "sign", -1, 1);
    int exponent = take_number(&fields, "exp", -INT32_MAX, INT32_MAX);
    if (fields.failed || !hm_map_get_atom(decimal, "coef", &coefficient))
        return HM_EBADTERM;
    if (sign < 0)
        writer_u8(out, '-');
    if (hm_is_atom(coefficient, "NaN"))
        writer_put(out, "NaN", 3);
    else if (hm_is_atom(coefficient, "inf"))
        writer_put(out, "Infinity", 8);
    else
        return write_finite(coefficient, exponent, is_key, out);
    return out->error;
}

/* ---- choosing the format ---- */

int struct_text_write(hm_term structure, hm_term name, bool is_key, struct writer *out) {
    static const struct {
        const char *name;
        void (*write)(struct fields *fields, struct writer *out);
    } calendar[] = {
        {"Elixir.DateTime", write_date_time},
        {"Elixir.NaiveDateTime", write_naive},
        {"Elixir.Date", write_date},
        {"Elixir.Time", write_time},
    };
    if (hm_is_atom(name, "Elixir.Decimal"))
        return write_decimal(structure, is_key, out);
    for (size_t i = 0; i < sizeof calendar / sizeof *calendar; i++) {
        struct fields fields = {structure, is_key, false};
        if (!hm_is_atom(name, calendar[i].name))
            continue;
        calendar[i].write(&fields, out);
        return fields.failed || !has_iso_calendar(structure) ? HM_EBADTERM : out->error;
    }
    return HM_EBADTERM;
}
