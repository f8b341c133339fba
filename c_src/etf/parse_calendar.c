/* Elixir's sigils for dates and times, in the forms that iex prints. The fields are those of Date, Time, NaiveDateTime and DateTime. */
#include "etf/parse.h"

#include "etf/words.h"

enum { COMMON_FIELDS = 2, DATE_FIELDS = 3, TIME_FIELDS = 4, ZONE_FIELDS = 4, MICROSECOND_DIGITS = 6 };

struct calendar_sigil {
    const char *module;
    const char *example;
    bool has_date, has_time, has_zone;
};

static const struct calendar_sigil SIGILS[] = {
    {"Elixir.Date", "~D[2024-12-31]", .has_date = true},
    {"Elixir.Time", "~T[23:59:59]", .has_time = true},
    {"Elixir.NaiveDateTime", "~N[2024-12-31 23:59:59]", .has_date = true, .has_time = true},
    {"Elixir.DateTime", "~U[2024-12-31 23:59:59Z]", .has_date = true, .has_time = true, .has_zone = true},
};

/* Unlike parse_next_is, this skips no whitespace. */
static bool calendar_take(struct parser *p, char character) {
    if (*p->at != character)
        return false;
    p->at++;
    return true;
}

static bool calendar_read_digits(struct parser *p, int count, int *value) {
    *value = 0;
    for (int i = 0; i < count; i++) {
        if (!words_is_digit(*p->at))
            return false;
        *value = *value * 10 + (*p->at++ - '0');
    }
    return true;
}

static void calendar_put_field(hm_build *build, const char *name, int value) {
    hm_put_atom(build, name);
    hm_put_int64(build, value);
}

/* Reads two digits into *value, and adds them to the struct. */
static bool calendar_parse_field(struct parser *p, const char *name, int min, int max, int *value) {
    const char *start = p->at;
    if (!calendar_read_digits(p, 2, value))
        return false;
    if (*value < min || *value > max) {
        p->at = start;
        return parse_fail(p, "the %s must be %02d to %02d", name, min, max);
    }
    calendar_put_field(p->build, name, *value);
    return true;
}

static int calendar_days_in_month(int year, int month) {
    if (month == 2)
        return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28;
    return month == 4 || month == 6 || month == 9 || month == 11 ? 30 : 31;
}

static bool calendar_parse_date(struct parser *p) {
    int year, month, day;
    bool is_negative = calendar_take(p, '-');
    if (!calendar_read_digits(p, 4, &year))
        return false;
    calendar_put_field(p->build, "year", is_negative ? -year : year);
    return calendar_take(p, '-') && calendar_parse_field(p, "month", 1, 12, &month) &&
           calendar_take(p, '-') && calendar_parse_field(p, "day", 1, calendar_days_in_month(year, month), &day);
}

/* The number of digits is the precision. Elixir ignores digits after the sixth. */
static bool calendar_parse_fraction(struct parser *p) {
    int microseconds = 0, precision = 0;
    if (calendar_take(p, '.')) {
        if (!words_is_digit(*p->at))
            return false;
        for (int unit_us = 100000; words_is_digit(*p->at); p->at++, unit_us /= 10) {
            microseconds += (*p->at - '0') * unit_us;
            if (precision < MICROSECOND_DIGITS)
                precision++;
        }
    }
    hm_put_atom(p->build, "microsecond");
    hm_put_tuple(p->build, 2);
    hm_put_int64(p->build, microseconds);
    hm_put_int64(p->build, precision);
    return true;
}

static bool calendar_parse_time(struct parser *p) {
    int hour, minute, second;
    return calendar_parse_field(p, "hour", 0, 23, &hour) && calendar_take(p, ':') &&
           calendar_parse_field(p, "minute", 0, 59, &minute) && calendar_take(p, ':') &&
           calendar_parse_field(p, "second", 0, 59, &second) && calendar_parse_fraction(p);
}

static bool calendar_parse_zone(struct parser *p) {
    if (!calendar_take(p, 'Z'))
        return false;
    calendar_put_field(p->build, "utc_offset", 0);
    calendar_put_field(p->build, "std_offset", 0);
    hm_put_atom(p->build, "time_zone");
    hm_put_text(p->build, "Etc/UTC");
    hm_put_atom(p->build, "zone_abbr");
    hm_put_text(p->build, "UTC");
    return true;
}

static bool calendar_parse_struct(struct parser *p, const struct calendar_sigil *sigil) {
    hm_put_map(p->build, COMMON_FIELDS + (sigil->has_date ? DATE_FIELDS : 0U) + (sigil->has_time ? TIME_FIELDS : 0U) + (sigil->has_zone ? ZONE_FIELDS : 0U));
    hm_put_atom(p->build, "__struct__");
    hm_put_atom(p->build, sigil->module);
    hm_put_atom(p->build, "calendar");
    hm_put_atom(p->build, "Elixir.Calendar.ISO");
    if (sigil->has_date && !calendar_parse_date(p))
        return false;
    if (sigil->has_date && sigil->has_time && !calendar_take(p, ' ') && !calendar_take(p, 'T'))
        return false;
    if (sigil->has_time && !calendar_parse_time(p))
        return false;
    return !sigil->has_zone || calendar_parse_zone(p);
}

static const struct calendar_sigil *calendar_find_sigil(char letter) {
    for (size_t i = 0; i < sizeof SIGILS / sizeof SIGILS[0]; i++)
        if (SIGILS[i].example[1] == letter)
            return &SIGILS[i];
    return NULL;
}

bool parse_calendar(struct parser *p) {
    const struct calendar_sigil *sigil = calendar_find_sigil(p->at[1]);
    if (!sigil)
        return parse_fail(p, "only the sigils ~c\"...\", ~D, ~T, ~N and ~U are supported");
    /* The struct is a map, and its microseconds are a tuple. */
    if (p->depth + (sigil->has_time ? 2 : 1) > PARSE_DEPTH)
        return parse_fail(p, "terms are nested too deep");
    p->at += 2;
    if (calendar_take(p, '[') && calendar_parse_struct(p, sigil) && calendar_take(p, ']'))
        return true;
    /* If a field was out of range, its message stays. */
    return parse_fail(p, "expected the form %s", sigil->example);
}
