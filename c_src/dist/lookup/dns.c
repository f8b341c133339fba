#include "dist/lookup/dns.h"

#include <arpa/inet.h>
#define CARES_NO_DEPRECATED /* what takes their place is not in 1.18 */
#include <ares.h>
#include <event2/event.h>
#include <event2/util.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/uio.h>
#include <unistd.h>

#include <hermod/error.h>

#include "base/clock.h"
#include "base/platform.h"

enum { PATIENCE_MS = 1000, ROUNDS = 2, DATAGRAM_BYTES = 4096, SERVERS = 3, PORT = 53, SETTINGS_BYTES = 8192, INTERNET = 1 };

union server {
    struct sockaddr any;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
};

/* Whoever wants the whole answer gets nothing where TCP is blocked. */
enum way { WHOLE, PART, WAYS };

struct watch { /* a socket */
    LIST_ENTRY(watch) next;
    struct event *event;
    ares_socket_t fd;
};

struct line { /* to the servers that there were when it was opened */
    LIST_ENTRY(line) next;
    struct dns *dns;
    ares_channel channel;
    struct event *timer;
    LIST_HEAD(, watch) watches;
    union server servers[SERVERS];
    int count;
    unsigned questions;
    bool is_old; /* goes after the last of them */
};

struct dns {
    struct event_base *base;
    LIST_HEAD(, line) lines;
    struct line *current[WAYS];
    uint64_t settings; /* the digest of /etc/resolv.conf */
    union server named; /* of no family: the machine's */
};

struct dns_ask {
    struct dns *dns;
    struct line *line; /* c-ares has it; NULL: it waits for its event */
    struct event *soon;
    dns_each *each;
    dns_done *done; /* NULL: cancelled while c-ares has it */
    void *arg;
    enum dns_type type;
    enum way way;
    bool search, is_asked;
    int status, size;
    unsigned char *answer;
    char name[];
};

/* ---- sockets: c-ares's own raise SIGPIPE, and know no interfaces for link-local addresses ---- */

static ares_socket_t open_socket(int family, int type, int protocol, void *arg) {
    (void)arg;
    return platform_socket(family, type, protocol);
}

static int close_socket(ares_socket_t fd, void *arg) {
    (void)arg;
    return close(fd);
}

static int connect_socket(ares_socket_t fd, const struct sockaddr *address, ares_socklen_t size, void *arg) {
    const struct line *line = arg;
    struct sockaddr_in6 in6;
    if (address->sa_family != AF_INET6)
        return connect(fd, address, size);
    memcpy(&in6, address, sizeof in6);
    for (int i = 0; i < line->count; i++)
        if (line->servers[i].any.sa_family == AF_INET6 && memcmp(&line->servers[i].in6.sin6_addr, &in6.sin6_addr, sizeof in6.sin6_addr) == 0)
            in6.sin6_scope_id = line->servers[i].in6.sin6_scope_id;
    return connect(fd, (struct sockaddr *)&in6, sizeof in6);
}

static ares_ssize_t receive(ares_socket_t fd, void *bytes, size_t size, int flags, struct sockaddr *from, ares_socklen_t *from_size, void *arg) {
    (void)arg;
    return recvfrom(fd, bytes, size, flags, from, from_size);
}

static ares_ssize_t send_parts(ares_socket_t fd, const struct iovec *parts, int count, void *arg) {
    struct msghdr message = {.msg_iov = (struct iovec *)parts, .msg_iovlen = (size_t)count};
    (void)arg;
    return sendmsg(fd, &message, MSG_NOSIGNAL);
}

static const struct ares_socket_functions sockets = {open_socket, close_socket, connect_socket, receive, send_parts};

/* ---- lines ---- */

static void free_line(struct line *line) {
    for (int way = 0; way < WAYS; way++)
        if (line->dns->current[way] == line)
            line->dns->current[way] = NULL;
    if (line->channel)
        ares_destroy(line->channel); /* closes its sockets, and each question that is left is called back */
    if (line->timer)
        event_free(line->timer);
    LIST_REMOVE(line, next);
    free(line);
}

/* After each call of c-ares but those from within its callbacks. */
static void settle(struct line *line) {
    struct timeval pause;
    if (line->is_old && !line->questions)
        free_line(line);
    else if (ares_timeout(line->channel, NULL, &pause))
        event_add(line->timer, &pause);
    else
        event_del(line->timer);
}

static void on_socket(evutil_socket_t fd, short what, void *arg) {
    struct line *line = arg;
    ares_process_fd(line->channel, what & EV_READ ? fd : ARES_SOCKET_BAD, what & EV_WRITE ? fd : ARES_SOCKET_BAD);
    settle(line);
}

static void on_timer(evutil_socket_t fd, short what, void *arg) {
    struct line *line = arg;
    (void)fd;
    (void)what;
    ares_process_fd(line->channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
    settle(line);
}

/* c-ares wants to read, to write, or has closed it. Without memory that server is silent. */
static void watch_socket(void *arg, ares_socket_t fd, int reads, int writes) {
    struct line *line = arg;
    struct watch *watch;
    LIST_FOREACH(watch, &line->watches, next)
        if (watch->fd == fd)
            break;
    if (!watch && (reads || writes) && (watch = calloc(1, sizeof *watch))) {
        watch->fd = fd;
        LIST_INSERT_HEAD(&line->watches, watch, next);
    }
    if (!watch)
        return;
    if (watch->event)
        event_free(watch->event);
    watch->event = NULL;
    if (reads || writes) {
        watch->event = event_new(line->dns->base, fd, (short)(EV_PERSIST | (reads ? EV_READ : 0) | (writes ? EV_WRITE : 0)), on_socket, line);
        if (watch->event)
            event_add(watch->event, NULL);
        return;
    }
    LIST_REMOVE(watch, next);
    free(watch);
}

static bool read_server(const char *text, union server *server) {
    int size = sizeof *server;
    if (evutil_parse_sockaddr_port(text, &server->any, &size))
        return false;
    if (!server->in.sin_port) /* at the same place in IPv6 */
        server->in.sin_port = htons(PORT);
    return true;
}

/* c-ares reads them, too, but for those with an interface: fe80::1%eth0. */
static void find_servers(struct line *line, char *settings) {
    char address[128];
    if (line->dns->named.any.sa_family) {
        line->servers[line->count++] = line->dns->named;
        return;
    }
    for (char *text; (text = strsep(&settings, "\n")) && line->count < SERVERS;)
        if (sscanf(text, "nameserver %127s", address) == 1 && read_server(address, &line->servers[line->count]))
            line->count++;
}

static int set_servers(struct line *line) {
    struct ares_addr_port_node nodes[SERVERS] = {0};
    for (int i = 0; i < line->count; i++) {
        const union server *server = &line->servers[i];
        nodes[i].next = i + 1 < line->count ? &nodes[i + 1] : NULL;
        nodes[i].family = server->any.sa_family;
        nodes[i].udp_port = nodes[i].tcp_port = ntohs(server->in.sin_port);
        if (server->any.sa_family == AF_INET)
            nodes[i].addr.addr4 = server->in.sin_addr;
        else
            memcpy(&nodes[i].addr.addr6, &server->in6.sin6_addr, sizeof nodes[i].addr.addr6);
    }
    return line->count ? ares_set_servers_ports(line->channel, nodes) : ARES_SUCCESS;
}

static struct line *open_line(struct dns *dns, enum way way, char *settings) {
    struct line *line = calloc(1, sizeof *line);
    struct ares_options options = {
        .flags = ARES_FLAG_EDNS | (way == PART ? ARES_FLAG_IGNTC : 0),
        .timeout = PATIENCE_MS,
        .tries = way == PART ? 1 : ROUNDS,
        .ednspsz = DATAGRAM_BYTES,
        .sock_state_cb = watch_socket,
        .sock_state_cb_data = line,
    };
    if (!line)
        return NULL;
    line->dns = dns;
    LIST_INSERT_HEAD(&dns->lines, line, next);
    find_servers(line, settings);
    line->timer = evtimer_new(dns->base, on_timer, line);
    if (line->timer &&
        ares_init_options(&line->channel, &options, ARES_OPT_FLAGS | ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_EDNSPSZ | ARES_OPT_SOCK_STATE_CB) ==
            ARES_SUCCESS &&
        set_servers(line) == ARES_SUCCESS) {
        ares_set_socket_functions(line->channel, &sockets, line);
        return line;
    }
    free_line(line);
    return NULL;
}

static uint64_t digest_of(const char *text) {
    uint64_t digest = 0xcbf29ce484222325; /* FNV-1a */
    for (; *text; text++)
        digest = (digest ^ (unsigned char)*text) * 0x100000001b3;
    return digest;
}

/* The file is small, and its content tells more than its times. */
static struct line *line_for(struct dns *dns, enum way way) {
    char settings[SETTINGS_BYTES];
    FILE *file = fopen("/etc/resolv.conf", "re");
    settings[file ? fread(settings, 1, sizeof settings - 1, file) : 0] = '\0';
    if (file)
        fclose(file);
    uint64_t digest = digest_of(settings);
    for (int i = 0; i < WAYS && digest != dns->settings; i++)
        if (dns->current[i]) {
            dns->current[i]->is_old = true;
            if (!dns->current[i]->questions)
                free_line(dns->current[i]);
            dns->current[i] = NULL;
        }
    dns->settings = digest;
    if (!dns->current[way])
        dns->current[way] = open_line(dns, way, settings);
    return dns->current[way];
}

int dns_new(struct event_base *base, const char *server, struct dns **result) {
    struct dns *dns = calloc(1, sizeof *dns);
    if (!dns)
        return HM_ENOMEM;
    dns->base = base;
    if (server && !read_server(server, &dns->named)) {
        free(dns);
        return HM_EINVAL;
    }
    *result = dns;
    return HM_OK;
}

void dns_free(struct dns *dns) {
    if (!dns)
        return;
    while (!LIST_EMPTY(&dns->lines))
        free_line(LIST_FIRST(&dns->lines));
    free(dns);
}

/* ---- answers ---- */

static void read_addresses(const struct hostent *host, dns_each *each, void *arg) {
    char text[INET6_ADDRSTRLEN];
    for (char **address = host->h_addr_list; *address; address++)
        if (inet_ntop(host->h_addrtype, *address, text, sizeof text))
            each(arg, text);
}

static void read_targets(const struct ares_srv_reply *target, dns_each *each, void *arg) {
    for (; target; target = target->next)
        if (*target->host) /* "." says that there is no service */
            each(arg, target->host);
}

static int read_records(const struct dns_ask *ask) {
    struct hostent *host = NULL;
    struct ares_srv_reply *targets = NULL;
    int status = ask->type == DNS_A      ? ares_parse_a_reply(ask->answer, ask->size, &host, NULL, NULL)
                 : ask->type == DNS_AAAA ? ares_parse_aaaa_reply(ask->answer, ask->size, &host, NULL, NULL)
                                         : ares_parse_srv_reply(ask->answer, ask->size, &targets);
    if (host) {
        read_addresses(host, ask->each, ask->arg);
        ares_free_hostent(host);
    }
    read_targets(targets, ask->each, ask->arg);
    ares_free_data(targets);
    return status;
}

static bool is_truncated(const struct dns_ask *ask) {
    enum { FLAGS = 2, TRUNCATED = 2 };
    return ask->answer && ask->size > FLAGS && ask->answer[FLAGS] & TRUNCATED;
}

static void free_ask(struct dns_ask *ask) {
    event_free(ask->soon);
    free(ask->answer);
    free(ask);
}

static void finish(struct dns_ask *ask) {
    dns_done *done = ask->done;
    void *arg = ask->arg;
    int status = ask->status == ARES_SUCCESS ? read_records(ask) : ask->status;
    enum dns_outcome outcome = is_truncated(ask)                                                                   ? DNS_TRUNCATED
                               : status == ARES_SUCCESS || status == ARES_ENODATA || status == ARES_ENOTFOUND ? DNS_ANSWERED
                                                                                                               : DNS_FAILED;
    free_ask(ask);
    done(arg, outcome);
}

/* ---- questions ---- */

/* c-ares calls it whenever it likes, and must not be called from here. */
static void on_answer(void *arg, int status, int timeouts, unsigned char *answer, int size) {
    struct dns_ask *ask = arg;
    (void)timeouts;
    ask->line->questions--;
    ask->line = NULL;
    if (!ask->done) {
        free_ask(ask);
        return;
    }
    ask->status = status;
    if (answer && size > 0 && (ask->answer = malloc((size_t)size))) {
        memcpy(ask->answer, answer, (size_t)size);
        ask->size = size;
    } else if (status == ARES_SUCCESS) {
        ask->status = ARES_ENOMEM;
    }
    event_active(ask->soon, EV_TIMEOUT, 0);
}

static void put(struct dns_ask *ask, enum way way) {
    struct line *line = line_for(ask->dns, way);
    ask->way = way;
    ask->is_asked = true;
    if (!line) {
        ask->status = ARES_ENOMEM;
        finish(ask);
        return;
    }
    ask->line = line;
    line->questions++;
    (ask->search ? ares_search : ares_query)(line->channel, ask->name, INTERNET, (int)ask->type, on_answer, ask);
    settle(line);
}

static void go_on(evutil_socket_t fd, short what, void *arg) {
    struct dns_ask *ask = arg;
    (void)fd;
    (void)what;
    if (!ask->is_asked)
        put(ask, WHOLE);
    else if (ask->way == WHOLE && (ask->status == ARES_ETIMEOUT || ask->status == ARES_ECONNREFUSED))
        put(ask, PART);
    else
        finish(ask);
}

struct dns_ask *dns_ask_open(struct dns *dns, const char *name, enum dns_type type, bool search, dns_each *each, dns_done *done, void *arg) {
    size_t size = strlen(name) + 1;
    struct dns_ask *ask = calloc(1, sizeof *ask + size);
    if (!ask)
        return NULL;
    *ask = (struct dns_ask){.dns = dns, .each = each, .done = done, .arg = arg, .type = type, .search = search};
    memcpy(ask->name, name, size);
    ask->soon = evtimer_new(dns->base, go_on, ask);
    if (!ask->soon) {
        free(ask);
        return NULL;
    }
    event_active(ask->soon, EV_TIMEOUT, 0);
    return ask;
}

void dns_ask_cancel(struct dns_ask *ask) {
    if (!ask)
        return;
    if (ask->line)
        ask->done = NULL; /* on_answer comes once more */
    else
        free_ask(ask);
}

bool dns_is_name(const char *name) {
    unsigned char *question = NULL;
    int size, status = ares_create_query(name, INTERNET, DNS_A, 0, 0, &question, &size, 0);
    ares_free_string(question);
    return status == ARES_SUCCESS && *name && strcmp(name, ".") != 0;
}

/* ---- /etc/hosts ---- */

struct hosts {
    dns_each *each;
    void *arg;
};

static void on_hosts(void *arg, int status, int timeouts, struct ares_addrinfo *list) {
    const struct hosts *hosts = arg;
    char text[INET6_ADDRSTRLEN];
    (void)timeouts;
    if (status != ARES_SUCCESS)
        return;
    for (const struct ares_addrinfo_node *node = list->nodes; node; node = node->ai_next) {
        union server address;
        memcpy(&address, node->ai_addr, node->ai_family == AF_INET6 ? sizeof address.in6 : sizeof address.in);
        if (inet_ntop(node->ai_family, node->ai_family == AF_INET6 ? (void *)&address.in6.sin6_addr : &address.in.sin_addr, text, sizeof text))
            hosts->each(hosts->arg, text);
    }
    ares_freeaddrinfo(list);
}

void dns_read_hosts(const char *name, dns_each *each, void *arg) {
    char files[] = "f";
    struct ares_options options = {.lookups = files};
    struct ares_addrinfo_hints hints = {.ai_family = AF_UNSPEC, .ai_flags = ARES_AI_NOSORT};
    struct hosts hosts = {each, arg};
    ares_channel channel;
    if (ares_init_options(&channel, &options, ARES_OPT_LOOKUPS) != ARES_SUCCESS)
        return;
    ares_getaddrinfo(channel, name, NULL, &hints, on_hosts, &hosts);
    ares_destroy(channel);
}
