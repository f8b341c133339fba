#include <stdlib.h>

#include "channels/private.h"
#include "channels/proxy/proxied_socket.h"
#include "channels/websocket/compression.h"
#include "channels/websocket/deflate.h"
#include "node/peers.h"

enum {
    UNPROCESSED_LOW = 128, /* a paused browser resumes at this many unprocessed messages */
    ID_BYTES = 8,
    SILENT_MS = 1000, /* a link that has pushed nothing for so long has no backlog, or is frozen */
    URGENT_MS = 2000, /* of a stop's five seconds. After that, compression must not hold up the pushes for other browsers */
};

/* One browser in one set. */
struct proxy_member {
    LIST_ENTRY(proxy_member) in_set, in_seat;
    struct proxied_socket *proxied;
};

/* The subscribers of a topic. The application adds and removes them. */
struct proxy_set {
    UT_hash_handle hh;
    uint64_t number;
    bool lost;
    LIST_HEAD(, proxy_member) members;
};

struct proxy_link {
    LIST_ENTRY(proxy_link) next;
    hm_pid pid;
    hm_ref monitor;
    LIST_HEAD(, proxied_socket) sockets;
    struct proxy_set *sets;
    struct mono last_push; /* to a compressing browser */
    struct mono flush_start;
    struct mono hurry_end; /* when a stopping application drops its backlog */
    bool is_flushing;      /* for a stop */
};

static struct proxied_socket *find(const struct proxy *proxy, uint64_t id) {
    struct proxied_socket *proxied;
    HASH_FIND(hh, proxy->by_id, &id, sizeof id, proxied);
    return proxied;
}

/* Takes the next id from *ids, and sets *proxied to NULL if that browser has disconnected. Returns false if no id is left. */
static bool next_of(const struct proxy *proxy, struct hm_text *ids, struct proxied_socket **proxied) {
    struct reader reader = reader_of(bytes_of(ids->at, ids->size));
    uint64_t id = reader_u64(&reader);
    if (reader.failed)
        return false;
    *ids = (struct hm_text){ids->at + ID_BYTES, ids->size - ID_BYTES};
    *proxied = find(proxy, id);
    return true;
}

/* ---- sets ---- */

static void leave_set(struct proxy_member *member) {
    LIST_REMOVE(member, in_set);
    LIST_REMOVE(member, in_seat);
    free(member);
}

static struct proxy_set *hold_set(struct proxy_link *link, uint64_t number) {
    struct proxy_set *set;
    HASH_FIND(hh, link->sets, &number, sizeof number, set);
    if (set || !(set = calloc(1, sizeof *set)))
        return set;
    set->number = number;
    HASH_ADD(hh, link->sets, number, sizeof set->number, set);
    if (!set->lost)
        return set;
    free(set);
    return NULL;
}

static void forget_set(struct proxy_link *link, struct proxy_set *set) {
    struct proxy_member *member, *next;
    for (member = LIST_FIRST(&set->members); member; member = next) {
        next = LIST_NEXT(member, in_set);
        leave_set(member);
    }
    HASH_DEL(link->sets, set);
    free(set);
}

/* Starts a new round, and marks these browsers with it. */
static void mark(struct proxy *proxy, struct hm_text ids) {
    struct proxied_socket *proxied;
    proxy->round++;
    while (next_of(proxy, &ids, &proxied))
        if (proxied)
            proxied->marked = proxy->round;
}

/* Adds and removes members. Returns false when out of memory. */
static bool change(struct proxy *proxy, struct proxy_set *set, struct hm_text add, struct hm_text drop) {
    struct proxy_member *member, *next;
    struct proxied_socket *proxied;
    mark(proxy, drop);
    for (member = drop.size ? LIST_FIRST(&set->members) : NULL; member; member = next) {
        next = LIST_NEXT(member, in_set);
        if (member->proxied->marked == proxy->round)
            leave_set(member);
    }
    while (next_of(proxy, &add, &proxied)) {
        if (!proxied)
            continue;
        if (!(member = calloc(1, sizeof *member)))
            return false;
        member->proxied = proxied;
        LIST_INSERT_HEAD(&set->members, member, in_set);
        LIST_INSERT_HEAD(&proxied->sets, member, in_seat);
    }
    return true;
}

/* ---- links ---- */

static struct proxy_link *find_link(const struct channels *all, hm_term pid_term) {
    struct proxy_link *link;
    hm_pid pid;
    if (!hm_get_pid(all->node, pid_term, &pid))
        return NULL;
    LIST_FOREACH(link, &all->seats.links, next)
        if (hm_pid_equal(link->pid, pid))
            return link;
    return NULL;
}

static struct proxy_link *hold_link(struct channels *all, hm_term pid_term) {
    struct proxy_link *link = find_link(all, pid_term);
    if (link || !(link = calloc(1, sizeof *link)))
        return link;
    if (!hm_get_pid(all->node, pid_term, &link->pid) || hm_monitor(all->self, hm_to_pid(link->pid), &link->monitor)) {
        free(link);
        return NULL;
    }
    LIST_INSERT_HEAD(&all->seats.links, link, next);
    return link;
}

int proxy_link_join(struct proxied_socket *proxied, hm_term pid) {
    struct proxy_link *link = hold_link(proxied->all, pid);
    if (!link)
        return HM_ENOMEM;
    proxied->link = link;
    LIST_INSERT_HEAD(&link->sockets, proxied, in_link);
    return HM_OK;
}

void proxy_link_leave(struct proxied_socket *proxied) {
    struct proxy_member *member, *next;
    for (member = LIST_FIRST(&proxied->sets); member; member = next) {
        next = LIST_NEXT(member, in_seat);
        leave_set(member);
    }
    if (proxied->link)
        LIST_REMOVE(proxied, in_link);
    proxied->link = NULL;
}

/* Closes the link's browsers. phoenix.js reconnects, and reaches another node of the application, or the same one after its restart. */
static void end_link(struct proxy_link *link) {
    struct proxy_set *set, *next;
    struct proxied_socket *proxied;
    while ((proxied = LIST_FIRST(&link->sockets))) {
        proxy_link_leave(proxied);
        websocket_close(proxied->socket, PROXY_RECONNECT);
    }
    HASH_ITER(hh, link->sets, set, next)
        forget_set(link, set);
    LIST_REMOVE(link, next);
    free(link);
}

static size_t proxy_link_count(const struct proxy_link *link) {
    const struct proxied_socket *proxied;
    size_t count = 0;
    LIST_FOREACH(proxied, &link->sockets, in_link)
        count++;
    return count;
}

bool proxy_link_lose(struct channels *all, const hm_ref *monitor) {
    struct proxy_link *link;
    LIST_FOREACH(link, &all->seats.links, next)
        if (hm_ref_equal(&link->monitor, monitor)) {
            channels_report_rejoin(all, proxy_link_count(link), "their Hermod.Socket has exited, or its node is down");
            end_link(link);
            return true;
        }
    return false;
}

void proxy_links_end(struct channels *all) {
    while (!LIST_EMPTY(&all->seats.links))
        end_link(LIST_FIRST(&all->seats.links));
}

/* ---- a planned stop ---- */

/* The link may have ended. */
static enum hm_verdict proxy_link_on_flushed(hm_process *self, void *flushed, int error, hm_term reply) {
    struct channels *all = hm_data(self);
    struct proxy_link *link;
    (void)error;
    (void)reply;
    LIST_FOREACH(link, &all->seats.links, next)
        if (link == flushed)
            link->is_flushing = false;
    return HM_CONTINUE;
}

void proxy_links_flush(void *channels) {
    struct channels *all = channels;
    struct proxy_link *link;
    LIST_FOREACH(link, &all->seats.links, next) {
        link->flush_start = mono_now();
        link->is_flushing = link->last_push.ns && hm_callf(all->self, hm_to_pid(link->pid), -1, proxy_link_on_flushed, link, "sessions") == HM_OK;
    }
}

/* A long handler on this node keeps the link's pushes from being read. */
static bool proxy_link_is_silent(const struct channels *all, const struct proxy_link *link) {
    struct peer *peer = peers_find(all->node, link->pid.node);
    bool has_input = all->self->mailbox.count || (peer && peer_is_up(peer) && channel_has_input_backlog(peer_channel(peer)));
    return !has_input && mono_ms_between(link->last_push, mono_now()) >= SILENT_MS;
}

const hm_node_name *proxy_links_find_flushing(void *channels) {
    const struct channels *all = channels;
    const struct proxy_link *link;
    LIST_FOREACH(link, &all->seats.links, next)
        if (link->is_flushing && !proxy_link_is_silent(all, link))
            return link->pid.node;
    return NULL;
}

/* ---- what the application sends ---- */

static struct block *frame_of(hm_term kind, struct hm_text data) {
    if (hm_is_atom(kind, "ping") || hm_is_atom(kind, "pong"))
        return websocket_control_frame(hm_is_atom(kind, "pong"), bytes_of(data.at, data.size));
    return websocket_frame(hm_is_atom(kind, "binary"), bytes_of(data.at, data.size));
}

/* A browser that misses a message because memory ran out must not continue as if nothing was lost. */
static void send_frame(const struct proxied_socket *proxied, struct compression_frame *frame) {
    if (!proxied || !proxied->link)
        return;
    if (proxied->compresses && !frame->compressed) {
        struct proxy_link *link = proxied->link;
        link->last_push = mono_now();
        frame->is_urgent = link->is_flushing && mono_ms_between(link->flush_start, link->last_push) >= URGENT_MS;
        frame->is_hurried = link->last_push.ns < link->hurry_end.ns;
    }
    if (frame->plain)
        compression_send(proxied->socket, frame);
    else
        websocket_close(proxied->socket, PROXY_RECONNECT);
}

static void send_to_some(const struct proxy *proxy, struct hm_text ids, struct compression_frame *frame) {
    struct proxied_socket *proxied;
    frame->recipients = ids.size / ID_BYTES;
    while (next_of(proxy, &ids, &proxied))
        send_frame(proxied, frame);
}

struct set_broadcast {
    uint64_t set;
    struct hm_text add, drop, spare;
};

static void send_to_set(struct proxy *proxy, struct proxy_link *link, const struct set_broadcast *broadcast, struct compression_frame *frame) {
    struct proxy_set *set = hold_set(link, broadcast->set);
    const struct proxy_member *member;
    if (!set || !change(proxy, set, broadcast->add, broadcast->drop)) {
        end_link(link); /* otherwise the application's copy of the set would differ from ours */
        return;
    }
    for (member = LIST_FIRST(&set->members); member && frame->recipients < COMPRESSION_MANY; member = LIST_NEXT(member, in_set))
        frame->recipients++;
    mark(proxy, broadcast->spare);
    LIST_FOREACH(member, &set->members, in_set)
        if (member->proxied->marked != proxy->round) /* NOLINT: freed members are not in any list */
            send_frame(member->proxied, frame);
}

static void acknowledge(struct proxied_socket *proxied, uint64_t count) {
    proxied->unprocessed -= count < proxied->unprocessed ? (uint32_t)count : proxied->unprocessed;
    if (!proxied->paused || proxied->unprocessed > UNPROCESSED_LOW)
        return;
    proxied->paused = false;
    websocket_pause(proxied->socket, false);
}

static void allow_deflate(struct proxied_socket *proxied) {
    char why[512];
    if (!proxied || !proxied->asking || !proxied->socket || proxied->all->seats.lacks_zlib)
        return;
    if (deflate_load(why, sizeof why)) {
        proxied->compresses = true;
        websocket_allow_deflate(proxied->socket);
        return;
    }
    proxied->all->seats.lacks_zlib = true;
    hm_log(proxied->all->self, HM_LOG_WARN, "channels.compress", "a socket has `compress: true`, but its messages stay uncompressed: %s", why);
}

/* Handles a message about one browser, which may have disconnected meanwhile. */
static bool handle_for_one(const struct proxy *proxy, hm_term message) {
    struct hm_text data;
    hm_term kind;
    uint64_t id, number;
    if (hm_match(message, "{socket_push, ~u, ~t, ~b}", &id, &kind, &data)) {
        struct compression_frame frame = {.plain = frame_of(kind, data)};
        send_frame(find(proxy, id), &frame);
        compression_frame_fini(&frame);
        return true;
    }
    if (hm_match(message, "{socket_deflate, ~u}", &id)) {
        allow_deflate(find(proxy, id));
        return true;
    }
    if (hm_match(message, "{socket_controls, ~u}", &id)) {
        struct proxied_socket *asking = find(proxy, id);
        if (asking)
            asking->controls = true;
        return true;
    }
    bool closes = hm_match(message, "{socket_close, ~u, ~u}", &id, &number);
    if (!closes && !hm_match(message, "{socket_taken, ~u, ~u}", &id, &number))
        return false;
    struct proxied_socket *proxied = find(proxy, id);
    if (proxied && proxied->link && closes)
        websocket_close(proxied->socket, number >= 1000 && number < 5000 ? (uint16_t)number : PROXY_RECONNECT);
    else if (proxied && proxied->link)
        acknowledge(proxied, number);
    return true;
}

bool proxy_link_hear(struct channels *all, hm_term message) {
    struct set_broadcast broadcast;
    struct hm_text ids, data;
    hm_term pid, kind;
    uint64_t hurry_ms;
    if (handle_for_one(&all->seats, message))
        return true;
    if (hm_match(message, "{socket_hurry, ~t, ~u}", &pid, &hurry_ms)) {
        struct proxy_link *link = find_link(all, pid);
        if (link)
            link->hurry_end = mono_after_ms(mono_now(), (int64_t)(hurry_ms < UINT32_MAX ? hurry_ms : UINT32_MAX));
        return true;
    }
    if (hm_match(message, "{socket_forget, ~t, ~u}", &pid, &broadcast.set)) {
        struct proxy_link *link = find_link(all, pid);
        struct proxy_set *set = link ? hold_set(link, broadcast.set) : NULL;
        if (set)
            forget_set(link, set);
        return true;
    }
    bool is_set = hm_match(message, "{socket_tell, ~t, {~u, ~b, ~b, ~b}, ~t, ~b}", &pid, &broadcast.set, &broadcast.add, &broadcast.drop, &broadcast.spare,
                           &kind, &data);
    if (!is_set && !hm_match(message, "{socket_some, ~b, ~t, ~b}", &ids, &kind, &data))
        return false;
    struct proxy_link *link = is_set ? find_link(all, pid) : NULL;
    struct compression_frame frame = {.plain = frame_of(kind, data)};
    all->broadcasts++;
    if (link)
        send_to_set(&all->seats, link, &broadcast, &frame);
    else if (!is_set)
        send_to_some(&all->seats, ids, &frame);
    compression_frame_fini(&frame);
    return true;
}
