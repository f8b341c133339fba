#include "support/dns_server.h"

#include <arpa/inet.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#include "base/bytes.h"

enum { HEADER = 12, LARGEST = 65535, SRV = 33 };

static void put_name(struct writer *out, const char *name) {
    while (*name) {
        size_t size = strcspn(name, ".");
        writer_u8(out, (uint8_t)size);
        writer_put(out, name, size);
        name += size + (name[size] == '.');
    }
    writer_u8(out, 0);
}

static void put_record(struct writer *out, const struct dns_server_record *record) {
    uint8_t address[16];
    struct writer data;
    writer_init(&data, 512);
    if (record->type == SRV) {
        writer_u16(&data, 10); /* priority, weight, port */
        writer_u16(&data, 50);
        writer_u16(&data, 4369);
        put_name(&data, record->text);
    } else {
        bool is_long = strchr(record->text, ':');
        assert_int_equal(inet_pton(is_long ? AF_INET6 : AF_INET, record->text, address), 1);
        writer_put(&data, address, is_long ? 16 : 4);
    }
    writer_u16(out, 0xC00C); /* the name in the question */
    writer_u16(out, record->type);
    writer_u16(out, 1);
    writer_u32(out, 5);
    writer_u16(out, (uint16_t)data.size);
    writer_put(out, data.at, data.size);
    writer_fini(&data);
}

/* Returns the type of the question, and stores where it ends. */
static uint16_t read_question(const uint8_t *query, size_t size, char name[256], size_t *end) {
    size_t at = HEADER, used = 0;
    while (at < size && query[at]) {
        used += (size_t)snprintf(name + used, 256 - used, "%s%.*s", used ? "." : "", query[at], (const char *)query + at + 1);
        at += 1u + query[at];
    }
    assert_true(at + 5 <= size);
    *end = at + 5;
    return get_be16(query + at + 1);
}

/* Returns false if the query gets no answer at all. */
static bool answer(const struct dns_server *server, const uint8_t *query, size_t size, size_t limit, struct writer *out) {
    enum { ANSWER = 0x8180, TRUNCATED = 0x200 };
    char name[256] = "";
    size_t end;
    uint16_t type = read_question(query, size, name, &end), count = 0;
    bool known = strcasecmp(name, server->name) == 0, truncated = false;
    int code = type < 64 ? server->codes[type] : 0;
    struct writer records;
    if (code == DNS_SILENT)
        return false;
    writer_init(&records, LARGEST);
    for (size_t i = 0; i < server->count && known && !code; i++) {
        size_t before = records.size;
        if (server->records[i].type != type)
            continue;
        put_record(&records, &server->records[i]);
        truncated = end + records.size > limit;
        if (truncated) {
            records.size = before;
            break;
        }
        count++;
    }
    if (truncated && server->keeps_none)
        records.size = count = 0;
    writer_put(out, query, 2);
    writer_u16(out, (uint16_t)(ANSWER | (truncated ? TRUNCATED : 0) | (code ? code : known ? DNS_NO_ERROR : DNS_NO_SUCH_NAME)));
    writer_u16(out, 1);
    writer_u16(out, count);
    writer_u32(out, 0);
    writer_put(out, query + HEADER, end - HEADER);
    if (records.size)
        writer_put(out, records.at, records.size);
    writer_fini(&records);
    return true;
}

static void on_datagram(evutil_socket_t fd, short what, void *arg) {
    struct dns_server *server = arg;
    struct sockaddr_in from;
    socklen_t from_size = sizeof from;
    uint8_t query[1024];
    ssize_t size = recvfrom(fd, query, sizeof query, 0, (struct sockaddr *)&from, &from_size);
    struct writer out;
    (void)what;
    assert_true(size > HEADER);
    server->datagrams++;
    writer_init(&out, LARGEST);
    if (answer(server, query, (size_t)size, server->limit ? server->limit : 4096, &out))
        sendto(fd, out.at, out.size, 0, (struct sockaddr *)&from, from_size);
    writer_fini(&out);
}

static void on_stream(struct bufferevent *stream, void *arg) {
    struct dns_server *server = arg;
    struct evbuffer *in = bufferevent_get_input(stream);
    uint8_t query[1024], size[2];
    while (evbuffer_copyout(in, size, 2) == 2 && evbuffer_get_length(in) >= 2u + get_be16(size)) {
        struct writer out;
        evbuffer_drain(in, 2);
        int taken = evbuffer_remove(in, query, get_be16(size));
        server->streams++;
        writer_init(&out, LARGEST);
        if (answer(server, query, (size_t)taken, LARGEST, &out)) {
            size[0] = (uint8_t)(out.size >> 8);
            size[1] = (uint8_t)out.size;
            bufferevent_write(stream, size, 2);
            bufferevent_write(stream, out.at, out.size);
        }
        writer_fini(&out);
    }
}

static void on_end(struct bufferevent *stream, short what, void *arg) {
    (void)what;
    (void)arg;
    bufferevent_free(stream);
}

static void on_accept(struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *from, int size, void *arg) {
    struct bufferevent *stream = bufferevent_socket_new(evconnlistener_get_base(listener), fd, BEV_OPT_CLOSE_ON_FREE);
    (void)from;
    (void)size;
    bufferevent_setcb(stream, on_stream, NULL, on_end, arg);
    bufferevent_enable(stream, EV_READ | EV_WRITE);
}

void dns_server_init(struct dns_server *server, struct event_base *base, const char *name) {
    *server = (struct dns_server){.name = name};
    /* Find a port that is free for both UDP and TCP */
    while (!server->tcp) {
        struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
        socklen_t size = sizeof at;
        int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
        assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &size), 0);
        server->tcp = evconnlistener_new_bind(base, on_accept, server, LEV_OPT_CLOSE_ON_FREE, 8, (struct sockaddr *)&at, sizeof at);
        if (!server->tcp) {
            close(fd);
            continue;
        }
        snprintf(server->address, sizeof server->address, "127.0.0.1:%u", ntohs(at.sin_port));
        server->udp = event_new(base, fd, EV_READ | EV_PERSIST, on_datagram, server);
        event_add(server->udp, NULL);
    }
}

void dns_server_add(struct dns_server *server, uint16_t type, const char *text) {
    assert_true(server->count < DNS_SERVER_RECORDS);
    server->records[server->count++] = (struct dns_server_record){type, text};
}

void dns_server_close_tcp(struct dns_server *server) {
    if (server->tcp)
        evconnlistener_free(server->tcp);
    server->tcp = NULL;
}

void dns_server_fini(struct dns_server *server) {
    event_base_loop(event_get_base(server->udp), EVLOOP_NONBLOCK); /* frees streams that the client has closed */
    dns_server_close_tcp(server);
    close(event_get_fd(server->udp));
    event_free(server->udp);
}
