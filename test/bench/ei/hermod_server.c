/* The server of ei_server.c as a module for Hermod. bench_ei_rows.erl has the requests and their answers. */
#include <hermod/hermod.h>
#include <hermod/server.h>

#include "records.h"
#include "require.h"
#include "user.h"

static int64_t casts;
static char zeros[16 << 20];

/* ---- reading: each function returns the sum of the values, in which a text counts as its size ---- */

static double read_boolean(hm_term term) {
    bool value;
    REQUIRE(hm_get_bool(term, &value));
    return value;
}

static double read_integer(hm_term term) {
    int64_t value;
    REQUIRE(hm_get_int64(term, &value));
    return (double)value;
}

static double read_real(hm_term term) {
    double value;
    REQUIRE(hm_get_double(term, &value));
    return value;
}

static double read_text(hm_term term) {
    const void *bytes;
    size_t size;
    REQUIRE(hm_get_binary(term, &bytes, &size));
    return (double)size;
}

static double match_struct(hm_term user) {
    bool active, admin;
    int64_t age, company_id, id, inserted_at, logins, updated_at;
    double balance, latitude, longitude, score;
    struct hm_text city, country, email, locale, name, phone, street;
    bool is_user = hm_match(user,
        "#{'__struct__' := '" USER_MODULE "', active := ~B, admin := ~B, age := ~i, balance := ~f, city := ~s, company_id := ~i, "
        "country := ~s, email := ~s, id := ~i, inserted_at := ~i, latitude := ~f, locale := ~s, logins := ~i, longitude := ~f, "
        "name := ~s, phone := ~s, score := ~f, street := ~s, updated_at := ~i}",
        &active, &admin, &age, &balance, &city, &company_id,
        &country, &email, &id, &inserted_at, &latitude, &locale, &logins, &longitude,
        &name, &phone, &score, &street, &updated_at);
    REQUIRE(is_user);
    return (double)(active + admin + age + company_id + id + inserted_at + logins + updated_at) + balance + latitude + longitude + score +
           (double)(city.size + country.size + email.size + locale.size + name.size + phone.size + street.size);
}

static double match_tuple(hm_term row) {
    int64_t integer;
    double real;
    bool is_row = hm_match(row, "{row, ~i, ~f}", &integer, &real);
    REQUIRE(is_row);
    return (double)integer + real;
}

static inline double read_list(hm_term term, double (*read_element)(hm_term)) {
    struct hm_list list;
    hm_term element;
    double sum = 0;
    for (hm_list_begin(term, &list); hm_list_next(&list, &element);)
        sum += read_element(element);
    return sum;
}

static double read_texts(hm_term list) {
    return read_list(list, read_text);
}

#define READ_atom(type, name) if (hm_map_get_atom(map, #name, &field)) sum += read_##type(field);
#define READ_text(type, name) if (hm_map_get_text(map, #name, &field)) sum += read_##type(field);
#define MAP_READER(name, keys, FIELDS) \
    static double read_##name(hm_term map) { \
        hm_term field; \
        double sum = 0; \
        FIELDS(READ_##keys) \
        return sum; \
    }
#define NIL_READER(type) static double read_##type##_or_nil(hm_term term) { return hm_is_atom(term, "nil") ? 0 : read_##type(term); }
RECORD_READERS(MAP_READER, NIL_READER)
MAP_READER(struct, atom, USER_FIELDS)
MAP_READER(text_keys, text, USER_FIELDS)

static double read_table(hm_term term) {
    struct hm_map map;
    hm_term key, value;
    double sum = 0;
    for (hm_map_begin(term, &map); hm_map_next(&map, &key, &value);)
        sum += read_integer(key) + read_integer(value);
    return sum;
}

static double match_decimal(hm_term term) {
    int64_t sign, coef, exp;
    return hm_match(term, "#{sign := ~i, coef := ~i, exp := ~i}", &sign, &coef, &exp) ? (double)(sign + coef + exp) : 0;
}

static double match_time(hm_term term) {
    int year, month, day, hour, minute, second;
    bool is_time = hm_match(term, "#{year := ~i, month := ~i, day := ~i, hour := ~i, minute := ~i, second := ~i}",
                            &year, &month, &day, &hour, &minute, &second);
    return is_time ? year + month + day + hour + minute + second : 0;
}

static double match_order(hm_term term) {
    int64_t id, customer_id;
    bool paid;
    struct hm_text number, email, currency;
    hm_term total, tax, discount, note, paid_at, inserted_at, updated_at;
    bool is_order = hm_match(term,
        "#{id := ~i, number := ~s, email := ~s, currency := ~s, total := ~t, tax := ~t, discount := ~t, note := ~t, "
        "paid := ~B, paid_at := ~t, customer_id := ~i, inserted_at := ~t, updated_at := ~t}",
        &id, &number, &email, &currency, &total, &tax, &discount, &note,
        &paid, &paid_at, &customer_id, &inserted_at, &updated_at);
    REQUIRE(is_order);
    return (double)(id + customer_id + paid) + (double)(number.size + email.size + currency.size) + read_text_or_nil(note) +
           match_decimal(total) + match_decimal(tax) + match_decimal(discount) + match_time(paid_at) + match_time(inserted_at) + match_time(updated_at);
}

/* ---- building ---- */

static void put_struct(hm_build *out, int64_t number) {
    hm_put_map(out, USER_KEYS);
    hm_put_atom(out, "__struct__");
    hm_put_atom(out, USER_MODULE);
#define PUT_boolean hm_put_bool(out, true)
#define PUT_integer hm_put_int64(out, 1000 + number)
#define PUT_real hm_put_double(out, 0.5)
#define PUT_text hm_put_text(out, USER_TEXT)
#define PUT(type, name) hm_put_atom(out, #name); PUT_##type;
    USER_FIELDS(PUT)
}

static void format_struct(hm_build *out, int64_t number) {
    const char *text = USER_TEXT;
    int64_t integer = 1000 + number;
    hm_put_format(out,
        "#{'__struct__' => '" USER_MODULE "', active => ~B, admin => ~B, age => ~i, balance => ~f, city => ~s, company_id => ~i, "
        "country => ~s, email => ~s, id => ~i, inserted_at => ~i, latitude => ~f, locale => ~s, logins => ~i, longitude => ~f, "
        "name => ~s, phone => ~s, score => ~f, street => ~s, updated_at => ~i}",
        true, true, integer, 0.5, text, integer,
        text, text, integer, integer, 0.5, text, integer, 0.5,
        text, text, 0.5, text, integer);
}

static void format_tuple(hm_build *out, int64_t number) {
    hm_put_format(out, "{row, ~i, ~f}", number, 0.5);
}

static void put_real(hm_build *out, int64_t number) {
    hm_put_double(out, (double)number);
}

static inline hm_build *build_list(hm_term length, void (*put_element)(hm_build *, int64_t)) {
    hm_build *out = hm_build_new();
    int64_t count = (int64_t)read_integer(length);
    hm_put_list(out, (size_t)count);
    for (int64_t number = 1; number <= count; number++)
        put_element(out, number);
    hm_put_nil(out);
    return out;
}

/* ---- the server ---- */

static void send_stream(hm_process *self, hm_pid to, int64_t count) {
    while (count--)
        hm_sendf(self, hm_to_pid(to), "{data, ~b}", zeros, (size_t)100);
}

static void send_to_all(hm_process *self, int64_t times, hm_term receivers) {
    struct hm_list list;
    hm_term pid;
    size_t count = 0;
    hm_pid *pids = calloc((size_t)hm_list_length(receivers), sizeof *pids);
    REQUIRE(pids);
    for (hm_list_begin(receivers, &list); hm_list_next(&list, &pid);)
        hm_get_pid(hm_node_of(self), pid, &pids[count++]);
    hm_build *message = hm_build_new();
    hm_put_format(message, "{data, ~b}", zeros, (size_t)100);
    while (times--)
        hm_send_many(self, pids, count, hm_build_term(message));
    hm_build_free(message);
    free(pids);
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term name, argument, inner;
    int64_t count;
    bool is_request = hm_match(request, "{~t, ~t}", &name, &argument);
    REQUIRE(is_request);
    if (hm_is_atom(name, "ignore"))
        return hm_reply(self, from, "ok");
    if (hm_is_atom(name, "read_structs"))
        return hm_reply(self, from, "~f", read_list(argument, read_struct));
    if (hm_is_atom(name, "match_structs"))
        return hm_reply(self, from, "~f", read_list(argument, match_struct));
    if (hm_is_atom(name, "read_nested") && hm_map_get_atom(argument, "values", &inner))
        return hm_reply(self, from, "~f", read_list(inner, read_struct));
    if (hm_is_atom(name, "read_text_keys"))
        return hm_reply(self, from, "~f", read_list(argument, read_text_keys));
    if (hm_is_atom(name, "read_floats"))
        return hm_reply(self, from, "~f", read_list(argument, read_real));
    if (hm_is_atom(name, "read_integers"))
        return hm_reply(self, from, "~f", read_list(argument, read_integer));
    if (hm_is_atom(name, "match_tuples"))
        return hm_reply(self, from, "~f", read_list(argument, match_tuple));
    if (hm_is_atom(name, "read_ecto"))
        return hm_reply(self, from, "~f", read_list(argument, read_order));
    if (hm_is_atom(name, "match_ecto"))
        return hm_reply(self, from, "~f", read_list(argument, match_order));
    if (hm_is_atom(name, "read_wide"))
        return hm_reply(self, from, "~f", read_list(argument, read_sample));
    if (hm_is_atom(name, "read_json"))
        return hm_reply(self, from, "~f", read_list(argument, read_event));
    if (hm_is_atom(name, "read_table"))
        return hm_reply(self, from, "~f", read_table(argument));
    if (hm_is_atom(name, "put_structs"))
        return hm_reply_built(self, from, build_list(argument, put_struct));
    if (hm_is_atom(name, "format_structs"))
        return hm_reply_built(self, from, build_list(argument, format_struct));
    if (hm_is_atom(name, "format_tuples"))
        return hm_reply_built(self, from, build_list(argument, format_tuple));
    if (hm_is_atom(name, "put_floats"))
        return hm_reply_built(self, from, build_list(argument, put_real));
    if (hm_is_atom(name, "megabyte"))
        return hm_reply(self, from, "~b", zeros, (size_t)1 << 20);
    if (hm_is_atom(name, "large"))
        return hm_reply(self, from, "~b", zeros, sizeof zeros);
    if (hm_is_atom(name, "casts"))
        return hm_reply(self, from, "~i", casts);
    if (hm_is_atom(name, "stream") && hm_get_int64(argument, &count))
        send_stream(self, hm_from_pid(from), count);
    else if (hm_is_atom(name, "fan_out") && hm_match(argument, "{~i, ~t}", &count, &inner))
        send_to_all(self, count, inner);
    else
        return hm_reply(self, from, "unknown");
    return hm_reply(self, from, "ok");
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    casts++;
    return HM_CONTINUE;
}

int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class class = {.module = "bench", .call = on_call, .cast = on_cast};
    int error = hm_server_start(node, &class, &(struct hm_start){.name = "beside"}, NULL, NULL);
    return error ? error : hm_server_start(node, &class, &(struct hm_start){.name = "bench"}, NULL, NULL);
}
