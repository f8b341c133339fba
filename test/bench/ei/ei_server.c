/*
 * The server of hermod_server.c as a plain C node on erl_interface.
 *
 *   ei_server NAME PEER   blocks in the read of its one connection, which is ei's best case. It exits when that connection closes.
 *   ei_poll NAME          is built with -DSEVERAL_NODES. It listens, and serves several nodes with poll on one thread.
 */
#include <ei.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "records.h"
#include "require.h"
#include "user.h"

static ei_x_buff in, out, message;
static int connection;
static int position; /* of the next term in `in` */
static long casts;
static char zeros[16 << 20];

/* ---- reading: each function returns the sum of the values, in which a text counts as its size ---- */

static double read_boolean(void) {
    int value;
    REQUIRE(ei_decode_boolean(in.buff, &position, &value) == 0);
    return value;
}

static double read_integer(void) {
    long value;
    REQUIRE(ei_decode_long(in.buff, &position, &value) == 0);
    return (double)value;
}

static double read_real(void) {
    double value;
    REQUIRE(ei_decode_double(in.buff, &position, &value) == 0);
    return value;
}

static double read_text(void) {
    const char *bytes;
    size_t bits;
    REQUIRE(ei_decode_bitstring(in.buff, &position, &bytes, NULL, &bits) == 0);
    return (double)bits / 8;
}

static double skip_term(void) {
    REQUIRE(ei_skip_term(in.buff, &position) == 0);
    return 0;
}

static void decode_atom(char text[MAXATOMLEN]) {
    REQUIRE(ei_decode_atom(in.buff, &position, text) == 0);
}

static void decode_text(char text[MAXATOMLEN]) {
    int type, size;
    REQUIRE(ei_get_type(in.buff, &position, &type, &size) == 0 && size < MAXATOMLEN);
    REQUIRE(ei_decode_binary(in.buff, &position, text, NULL) == 0);
    text[size] = '\0';
}

/* Returns the number of elements. */
static inline int decode_header(int (*decode)(const char *, int *, int *)) {
    int count;
    REQUIRE(decode(in.buff, &position, &count) == 0);
    return count;
}

static inline double read_list(double (*read_element)(void)) {
    double sum = 0;
    for (int count = decode_header(ei_decode_list_header); count > 0; count--)
        sum += read_element();
    REQUIRE(decode_header(ei_decode_list_header) == 0);
    return sum;
}

static inline double read_fields(void (*decode_key)(char *)) {
    char key[MAXATOMLEN];
    double sum = 0;
    for (int count = decode_header(ei_decode_map_header); count > 0; count--) {
        decode_key(key);
#define READ(type, name) if (strcmp(key, #name) == 0) { sum += read_##type(); continue; }
        USER_FIELDS(READ)
        skip_term();
    }
    return sum;
}

static double read_struct(void) {
    return read_fields(decode_atom);
}

static double read_text_keys(void) {
    return read_fields(decode_text);
}

static double read_nested(void) {
    char key[MAXATOMLEN];
    double sum = 0;
    for (int count = decode_header(ei_decode_map_header); count > 0; count--) {
        decode_atom(key);
        sum += strcmp(key, "values") == 0 ? read_list(read_struct) : skip_term();
    }
    return sum;
}

static double read_tuple(void) {
    char tag[MAXATOMLEN];
    REQUIRE(decode_header(ei_decode_tuple_header) == 3);
    decode_atom(tag);
    REQUIRE(strcmp(tag, "row") == 0);
    double integer = read_integer();
    return integer + read_real();
}

static double read_texts(void) {
    return read_list(read_text);
}

static bool take_nil(void) {
    char text[MAXATOMLEN];
    return ei_decode_atom(in.buff, &position, text) == 0 && strcmp(text, "nil") == 0;
}

/* Without `hot`, gcc takes the later requests of put_answer for rare, and their readers need up to four times the instructions. */
#define MAP_READER(name, keys, FIELDS) \
    static __attribute__((hot, noinline)) double read_##name(void) { \
        char key[MAXATOMLEN]; \
        double sum = 0; \
        for (int count = decode_header(ei_decode_map_header); count > 0; count--) { \
            decode_##keys(key); \
            FIELDS(READ) \
            skip_term(); \
        } \
        return sum; \
    }
#define NIL_READER(type) static double read_##type##_or_nil(void) { return take_nil() ? 0 : read_##type(); }
RECORD_READERS(MAP_READER, NIL_READER)

static double read_table(void) {
    double sum = 0;
    for (int count = 2 * decode_header(ei_decode_map_header); count > 0; count--)
        sum += read_integer();
    return sum;
}

/* ---- building ---- */

static void put_struct(long number) {
    ei_x_encode_map_header(&out, USER_KEYS);
    ei_x_encode_atom(&out, "__struct__");
    ei_x_encode_atom(&out, USER_MODULE);
#define PUT_boolean ei_x_encode_boolean(&out, true)
#define PUT_integer ei_x_encode_long(&out, 1000 + number)
#define PUT_real ei_x_encode_double(&out, 0.5)
#define PUT_text ei_x_encode_binary(&out, USER_TEXT, sizeof USER_TEXT - 1)
#define PUT(type, name) ei_x_encode_atom(&out, #name); PUT_##type;
    USER_FIELDS(PUT)
}

static void format_tuple(long number) {
    ei_x_format_wo_ver(&out, "{row, ~l, ~f}", number, 0.5);
}

static void put_real(long number) {
    ei_x_encode_double(&out, (double)number);
}

static inline int put_list(void (*put_element)(long)) {
    long count = (long)read_integer();
    ei_x_encode_list_header(&out, count);
    for (long number = 1; number <= count; number++)
        put_element(number);
    return ei_x_encode_empty_list(&out);
}

/* ---- the server ---- */

static void build_message(void) {
    message.index = 0;
    ei_x_encode_version(&message);
    ei_x_encode_tuple_header(&message, 2);
    ei_x_encode_atom(&message, "data");
    ei_x_encode_binary(&message, zeros, 100);
}

static void send_stream(erlang_pid *to) {
    for (long count = (long)read_integer(); count > 0; count--) {
        build_message();
        ei_send(connection, to, message.buff, message.index);
    }
}

static void send_to_all(void) {
    decode_header(ei_decode_tuple_header);
    long times = (long)read_integer();
    int count = decode_header(ei_decode_list_header);
    erlang_pid *pids = malloc((size_t)count * sizeof *pids);
    REQUIRE(pids);
    for (int i = 0; i < count; i++)
        ei_decode_pid(in.buff, &position, &pids[i]);
    build_message();
    while (times--)
        for (int i = 0; i < count; i++)
            ei_send(connection, &pids[i], message.buff, message.index);
    free(pids);
}

static int put_answer(erlang_pid *caller) {
    char name[MAXATOMLEN];
    decode_header(ei_decode_tuple_header);
    decode_atom(name);
    if (strcmp(name, "ignore") == 0)
        return ei_x_encode_atom(&out, "ok");
    if (strcmp(name, "read_structs") == 0 || strcmp(name, "match_structs") == 0) /* ei has no patterns */
        return ei_x_encode_double(&out, read_list(read_struct));
    if (strcmp(name, "read_nested") == 0)
        return ei_x_encode_double(&out, read_nested());
    if (strcmp(name, "read_text_keys") == 0)
        return ei_x_encode_double(&out, read_list(read_text_keys));
    if (strcmp(name, "read_floats") == 0)
        return ei_x_encode_double(&out, read_list(read_real));
    if (strcmp(name, "read_integers") == 0)
        return ei_x_encode_double(&out, read_list(read_integer));
    if (strcmp(name, "match_tuples") == 0)
        return ei_x_encode_double(&out, read_list(read_tuple));
    if (strcmp(name, "read_ecto") == 0)
        return ei_x_encode_double(&out, read_list(read_order));
    if (strcmp(name, "match_ecto") == 0)
        return ei_x_encode_double(&out, read_list(read_order));
    if (strcmp(name, "read_wide") == 0)
        return ei_x_encode_double(&out, read_list(read_sample));
    if (strcmp(name, "read_json") == 0)
        return ei_x_encode_double(&out, read_list(read_event));
    if (strcmp(name, "read_table") == 0)
        return ei_x_encode_double(&out, read_table());
    if (strcmp(name, "put_structs") == 0 || strcmp(name, "format_structs") == 0) /* ei_x_format has no binaries */
        return put_list(put_struct);
    if (strcmp(name, "format_tuples") == 0)
        return put_list(format_tuple);
    if (strcmp(name, "put_floats") == 0)
        return put_list(put_real);
    if (strcmp(name, "megabyte") == 0)
        return ei_x_encode_binary(&out, zeros, 1 << 20);
    if (strcmp(name, "large") == 0)
        return ei_x_encode_binary(&out, zeros, sizeof zeros);
    if (strcmp(name, "casts") == 0)
        return ei_x_encode_long(&out, casts);
    if (strcmp(name, "stream") == 0)
        send_stream(caller);
    else if (strcmp(name, "fan_out") == 0)
        send_to_all();
    else
        return ei_x_encode_atom(&out, "unknown");
    return ei_x_encode_atom(&out, "ok");
}

static void on_call(void) {
    erlang_pid caller;
    decode_header(ei_decode_tuple_header);
    REQUIRE(ei_decode_pid(in.buff, &position, &caller) == 0);
    int tag = position;
    skip_term();
    out.index = 0;
    ei_x_encode_version(&out);
    ei_x_encode_tuple_header(&out, 2);
    ei_x_append_buf(&out, in.buff + tag, position - tag);
    REQUIRE(put_answer(&caller) == 0);
    ei_send(connection, &caller, out.buff, out.index);
}

static void on_message(void) {
    char kind[MAXATOMLEN];
    position = 0;
    REQUIRE(ei_decode_version(in.buff, &position, NULL) == 0);
    decode_header(ei_decode_tuple_header);
    decode_atom(kind);
    if (strcmp(kind, "$gen_cast") == 0)
        casts++;
    else if (strcmp(kind, "$gen_call") == 0)
        on_call();
}

/* Returns false if the connection has closed. */
static bool receive_message(void) {
    erlang_msg header;
    in.index = 0;
    int status = ei_xreceive_msg(connection, &header, &in);
    if (status == ERL_MSG && header.msgtype == ERL_REG_SEND)
        on_message();
    return status != ERL_ERROR;
}

static void init_node(ei_cnode *node, const char *name) {
    REQUIRE(ei_init() == 0 && ei_connect_init(node, name, NULL, 1) >= 0);
    REQUIRE(ei_x_new(&in) == 0 && ei_x_new(&out) == 0 && ei_x_new(&message) == 0);
}

#ifdef SEVERAL_NODES

int main(int argc, char **argv) {
    enum { MAX_SOCKETS = 64 };
    ei_cnode node;
    int port = 0;
    REQUIRE(argc == 2);
    init_node(&node, argv[1]);
    struct pollfd sockets[MAX_SOCKETS] = {{.fd = ei_listen(&node, &port, MAX_SOCKETS), .events = POLLIN}};
    REQUIRE(sockets[0].fd >= 0 && ei_publish(&node, port) >= 0);
    for (nfds_t count = 1; poll(sockets, count, -1) > 0;) {
        for (nfds_t i = 1; i < count; i++) {
            connection = sockets[i].fd;
            if (sockets[i].revents && !receive_message()) {
                close(connection);
                sockets[i].fd = -1;
            }
        }
        if (sockets[0].revents) {
            ErlConnect peer;
            REQUIRE(count < MAX_SOCKETS);
            sockets[count] = (struct pollfd){.fd = ei_accept(&node, sockets[0].fd, &peer), .events = POLLIN};
            setsockopt(sockets[count++].fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        }
    }
    return 1;
}

#else

int main(int argc, char **argv) {
    ei_cnode node;
    REQUIRE(argc == 3);
    init_node(&node, argv[1]);
    connection = ei_connect(&node, argv[2]);
    REQUIRE(connection >= 0);
    while (receive_message())
        continue;
    return 0;
}

#endif
