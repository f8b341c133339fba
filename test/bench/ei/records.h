/* The fields that both servers read from the data of bench_ei_data.erl. They are in a programmer's order, and not in the maps'. */
#ifndef BENCH_RECORDS_H
#define BENCH_RECORDS_H

#define DECIMAL_FIELDS(X) X(integer, sign) X(integer, coef) X(integer, exp)
#define TIME_FIELDS(X) X(integer, year) X(integer, month) X(integer, day) X(integer, hour) X(integer, minute) X(integer, second)
#define ORDER_FIELDS(X) \
    X(integer, id) X(text, number) X(text, email) X(text, currency) X(decimal, total) X(decimal, tax) X(decimal_or_nil, discount) \
    X(text_or_nil, note) X(boolean, paid) X(time_or_nil, paid_at) X(integer, customer_id) X(time, inserted_at) X(time, updated_at)

#define GAUGE_FIELDS(X, of) \
    X(real, of##_min) X(real, of##_max) X(real, of##_mean) X(real, of##_p50) X(real, of##_p99) \
    X(integer, of##_count) X(integer, of##_errors) X(integer, of##_limit) X(text, of##_unit) X(boolean, of##_alarm)
#define SAMPLE_FIELDS(X) GAUGE_FIELDS(X, cpu) GAUGE_FIELDS(X, memory) GAUGE_FIELDS(X, disk) GAUGE_FIELDS(X, network) GAUGE_FIELDS(X, temperature)

#define ACTOR_FIELDS(X) X(integer, id) X(text, login) X(text, avatar_url)
#define EVENT_FIELDS(X) \
    X(text, id) X(text, type) X(actor, actor) X(integer, timestamp) X(text, title) X(text_or_nil, body) X(texts, labels) \
    X(boolean, public) X(real, score) X(integer, retries)

/* MAP(name, type of the keys, fields) has to define read_NAME, and OR_NIL(type) read_TYPE_or_nil. */
#define RECORD_READERS(MAP, OR_NIL) \
    MAP(decimal, atom, DECIMAL_FIELDS) \
    MAP(time, atom, TIME_FIELDS) \
    OR_NIL(decimal) OR_NIL(time) OR_NIL(text) \
    MAP(order, atom, ORDER_FIELDS) \
    MAP(sample, atom, SAMPLE_FIELDS) \
    MAP(actor, text, ACTOR_FIELDS) \
    MAP(event, text, EVENT_FIELDS)

#endif
