/*
 * A DNS server for tests. It runs in the client's event loop, and listens on a port of 127.0.0.1 over UDP and TCP.
 *
 * It answers from `records`, which the test may change at any time.
 */
#ifndef HM_TEST_DNS_SERVER_H
#define HM_TEST_DNS_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct event;
struct event_base;
struct evconnlistener;

enum { DNS_SERVER_RECORDS = 256, DNS_NO_ERROR = 0, DNS_SERVER_FAILURE = 2, DNS_NO_SUCH_NAME = 3, DNS_SILENT = -1 };

struct dns_server {
    struct event *udp;
    struct evconnlistener *tcp;
    char address[32]; /* 127.0.0.1:PORT */
    const char *name; /* the name of all records; no other name exists */
    struct dns_server_record {
        uint16_t type;
        const char *text; /* an address, or the target of an SRV record */
    } records[DNS_SERVER_RECORDS];
    size_t count;
    size_t limit;  /* maximum datagram size; longer answers are truncated. 0 means 4096 */
    bool keeps_none; /* a truncated answer has no records at all */
    int codes[64]; /* the error code to return for each query type; 0 answers normally */
    int datagrams, streams; /* the number of queries over UDP and over TCP */
};

void dns_server_init(struct dns_server *server, struct event_base *base, const char *name);
void dns_server_add(struct dns_server *server, uint16_t type, const char *text);
void dns_server_close_tcp(struct dns_server *server);
/* Call this after freeing the clients. */
void dns_server_fini(struct dns_server *server);

#endif
