/*
 * The least that a node with monitors, fragments and the atom cache can do: floor_node NODE PEER PORT, with the cookie in COOKIE.
 * It reads all bytes, looks at no request, and answers each call with ok. It expects one fragmented message at a time.
 * ei only encodes the replies, because its connections lack those three features.
 */
#include <arpa/inet.h>
#include <ei.h>
#include <md5.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <string.h>

#include "require.h"

enum { READ_BYTES = 1 << 20, REG_SEND = 6, SEND = 2, ATOM_CACHE_REF = 82 };
enum { HEADER = 68, FIRST_FRAGMENT = 69, FRAGMENT_IDS_BYTES = 16 };

/* The flags that OTP 25 requires, and those of ei's terms. */
#define BASIC_FLAGS 0x403074f94ULL
enum { DIST_MONITOR = 0x08, DIST_MONITOR_NAME = 0x20, DIST_HDR_ATOM_CACHE = 0x2000, FRAGMENTS = 0x800000 };

static int connection;
static const char *peer;
static uint8_t input[64 << 20];
static const uint8_t *at; /* the next byte of a frame */
static ei_x_buff reply, output;

/* ---- bytes ---- */

static uint64_t take_number(int size) {
    uint64_t number = 0;
    while (size--)
        number = number << 8 | *at++;
    return number;
}

static void put_number(ei_x_buff *buffer, uint64_t number, int size) {
    while (size--)
        ei_x_append_buf(buffer, &(char){(char)(number >> 8 * size)}, 1);
}

static void flush_output(void) {
    REQUIRE(!output.index || send(connection, output.buff, (size_t)output.index, 0) == output.index);
    output.index = 0;
}

/* ---- the handshake ---- */

static void receive_packet(void) {
    REQUIRE(recv(connection, input, 2, MSG_WAITALL) == 2);
    at = input;
    size_t size = take_number(2);
    REQUIRE(recv(connection, input, size, MSG_WAITALL) == (ssize_t)size);
    at = input;
}

static void send_name(const char *name) {
    put_number(&output, 15 + strlen(name), 2);
    put_number(&output, 'N', 1);
    put_number(&output, BASIC_FLAGS | DIST_MONITOR | DIST_MONITOR_NAME | DIST_HDR_ATOM_CACHE | FRAGMENTS, 8);
    put_number(&output, 1, 4); /* the creation */
    put_number(&output, strlen(name), 2);
    ei_x_append_buf(&output, name, (int)strlen(name));
    flush_output();
}

static void answer_challenge(uint32_t challenge, const char *cookie) {
    char text[300];
    uint8_t digest[MD5_DIGEST_LENGTH];
    MD5_CTX md5;
    snprintf(text, sizeof text, "%s%u", cookie, challenge);
    MD5Init(&md5);
    MD5Update(&md5, (const uint8_t *)text, strlen(text));
    MD5Final(digest, &md5);
    put_number(&output, 5 + sizeof digest, 2);
    put_number(&output, 'r', 1);
    put_number(&output, 0, 4); /* its own challenge */
    ei_x_append_buf(&output, (const char *)digest, sizeof digest);
    flush_output();
}

/* The socket gets the options that Hermod uses on the loopback. */
static void connect_to_peer(const char *name, uint16_t port, const char *cookie) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    connection = socket(AF_INET, SOCK_STREAM, 0);
    REQUIRE(connection >= 0);
    setsockopt(connection, IPPROTO_TCP, TCP_CONGESTION, "reno", 4);
    setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    REQUIRE(connect(connection, (struct sockaddr *)&address, sizeof address) == 0);
    send_name(name);
    receive_packet(); /* the status */
    receive_packet();
    at += 9; /* the tag and the flags */
    answer_challenge((uint32_t)take_number(4), cookie);
    receive_packet(); /* the acknowledgement */
}

/* ---- calls: all atoms have fewer than 256 bytes ---- */

static void skip_atom_cache(void) {
    enum { NEW_ENTRY = 8 };
    unsigned count = *at++;
    const uint8_t *flags = at;
    at += count ? count / 2 + 1 : 0;
    for (unsigned i = 0; i < count; i++)
        at += (flags[i / 2] >> i % 2 * 4) & NEW_ENTRY ? 2 + at[1] : 1;
}

static void skip_atom(void) {
    at += at[0] == ATOM_CACHE_REF ? 2 : 2 + at[1];
}

/* Returns the number of elements. */
static int take_tuple(void) {
    REQUIRE(*at++ == ERL_SMALL_TUPLE_EXT);
    return *at++;
}

static void take_pid(erlang_pid *pid) {
    REQUIRE(*at++ == ERL_NEW_PID_EXT);
    skip_atom();
    snprintf(pid->node, sizeof pid->node, "%s", peer);
    pid->num = (unsigned)take_number(4);
    pid->serial = (unsigned)take_number(4);
    pid->creation = (unsigned)take_number(4);
}

/* The tag is [alias | Ref]. */
static void copy_tag(void) {
    erlang_ref ref;
    REQUIRE(*at++ == ERL_LIST_EXT && take_number(4) == 1);
    skip_atom();
    REQUIRE(*at++ == ERL_NEWER_REFERENCE_EXT);
    ref.len = (int)take_number(2);
    REQUIRE(ref.len <= (int)(sizeof ref.n / sizeof *ref.n));
    skip_atom();
    snprintf(ref.node, sizeof ref.node, "%s", peer);
    ref.creation = (unsigned)take_number(4);
    for (int i = 0; i < ref.len; i++)
        ref.n[i] = (unsigned)take_number(4);
    ei_x_encode_list_header(&reply, 1);
    ei_x_encode_atom(&reply, "alias");
    ei_x_encode_ref(&reply, &ref);
}

/* Reads {6, Pid, '', Name} and the start of {'$gen_call', {Pid, Tag}, Request}. Other signals get no reply. */
static void prepare_reply(void) {
    erlang_pid caller;
    skip_atom_cache();
    take_tuple();
    if (at[1] != REG_SEND)
        return;
    at += 2;
    take_pid(&caller);
    skip_atom();
    skip_atom();
    REQUIRE(take_tuple() == 3);
    skip_atom();
    take_tuple();
    take_pid(&caller);

    ei_x_encode_version(&reply);
    put_number(&reply, HEADER << 8, 2); /* without cached atoms */
    ei_x_encode_tuple_header(&reply, 3);
    ei_x_encode_long(&reply, SEND);
    ei_x_encode_atom(&reply, "");
    ei_x_encode_pid(&reply, &caller);
    ei_x_encode_tuple_header(&reply, 2);
    copy_tag();
    ei_x_encode_atom(&reply, "ok");
}

/* Returns whether its message is complete. */
static bool read_frame(void) {
    int kind = at[1];
    at += 2;
    bool is_last = true;
    if (kind != HEADER) {
        at += FRAGMENT_IDS_BYTES / 2;
        is_last = take_number(FRAGMENT_IDS_BYTES / 2) == 1;
    }
    if (kind == HEADER || kind == FIRST_FRAGMENT)
        prepare_reply();
    return is_last;
}

/* Returns the start of the first incomplete frame. An empty frame is a tick, and gets one. */
static size_t read_frames(size_t start, size_t end) {
    while (end - start >= 4) {
        at = input + start;
        size_t size = take_number(4);
        if (end - start - 4 < size)
            break;
        if (!size) {
            put_number(&output, 0, 4);
        } else if (read_frame() && reply.index) {
            put_number(&output, (uint64_t)reply.index, 4);
            ei_x_append_buf(&output, reply.buff, reply.index);
            reply.index = 0;
        }
        start += 4 + size;
    }
    return start;
}

int main(int argc, char **argv) {
    const char *cookie = getenv("COOKIE");
    REQUIRE(argc == 4 && cookie && ei_init() == 0 && ei_x_new(&reply) == 0 && ei_x_new(&output) == 0);
    peer = argv[2];
    connect_to_peer(argv[1], (uint16_t)strtoul(argv[3], NULL, 10), cookie);
    for (size_t start = 0, end = 0;;) {
        REQUIRE(end + READ_BYTES <= sizeof input);
        ssize_t size = recv(connection, input + end, READ_BYTES, 0);
        if (size <= 0)
            return 0;
        end += (size_t)size;
        start = read_frames(start, end);
        flush_output();
        if (!reply.index) { /* a request stays in one place until it is complete, as a handler needs it */
            memmove(input, input + start, end - start);
            end -= start;
            start = 0;
        }
    }
}
