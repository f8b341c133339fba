/*
 * What phoenix.js says, and whom it concerns. Follows lib/phoenix/socket.ex (__connect__, __in__) of Phoenix.
 */
#include "channels/private.h"

#include <stdio.h>
#include <stdlib.h>

#include "channels/phoenix/params.h"
#include "channels/phoenix/presences.h"
#include "channels/websocket/upgrade.h"
#include "node/peers.h"

enum {
    CHANNELS_MAX = 100, /* of one browser, as in Phoenix */
    TOPIC_MAX = 1024,
    EARLY_BYTES = 64 * 1024, /* of events that wait for joins; above it, the browser's socket is not read */
    NOT_READABLE = 1007, /* close codes of RFC 6455 */
};

struct browser {
    struct visitor visitor;
    struct channels *all;
    struct websocket *socket;
    struct channel_list channels;
    unsigned count;
    size_t early_bytes; /* of the early events of all its channels */
    struct browser_facts facts;
    char address[INET6_ADDRSTRLEN];
};

/* ---- saying ---- */

static int write_message(const struct channel_message *message, const char *status, struct writer *out, bool *binary) {
    writer_reset(out);
    return status ? channel_message_write_reply(message, status, out, binary) : channel_message_write(message, out, binary);
}

/* Of presences that which can be said. */
static int write_sayable(const struct channel_message *message, struct writer *out, bool *binary) {
    struct channel_message some = *message;
    hm_build *build = hm_build_new();
    int error = build ? HM_EBADTERM : HM_ENOMEM;
    if (build && presences_put_sayable(message->event, message->payload, build)) {
        some.payload = hm_build_term(build);
        error = hm_build_error(build) ? HM_ENOMEM : write_message(&some, NULL, out, binary);
    }
    hm_build_free(build);
    return error;
}

struct block *message_frame(struct channels *all, const struct channel_message *message, const char *status) {
    bool binary, is_whole;
    int error = message->payload.size ? write_message(message, status, &all->text, &binary) : HM_ENOMEM; /* it is a failed builder's */
    if (!(is_whole = error != HM_EBADTERM) && !status)
        error = write_sayable(message, &all->text, &binary);
    struct block *frame = error ? NULL : websocket_frame(binary, bytes_of(all->text.at, all->text.size));
    if (all->text.capacity > all->options.sockets.max_output)
        writer_fini(&all->text); /* a rare large message must not keep its memory */
    if (frame && is_whole)
        return frame;
    all->unsayable++;
    if (all->self)
        hm_log(all->self, HM_LOG_WARN, "channels.payload", "%s%s in %s is not sent to browsers: %s", frame ? "a part of " : "",
               status ? "an answer" : log_escape(bytes_of(message->event.at, message->event.size)).text,
               log_escape(bytes_of(message->topic.at, message->topic.size)).text,
               !is_whole ? "its payload cannot be encoded as JSON (it has structs, tuples, pids, or invalid UTF-8)" : hm_strerror(error ? error : HM_ENOMEM));
    return frame;
}

bool browser_say(struct channels *all, struct websocket *socket, const struct channel_message *message, const char *status) {
    struct block *frame = message_frame(all, message, status);
    if (frame)
        websocket_send(socket, frame);
    block_release(frame);
    return frame != NULL;
}

static void reply(struct channels *all, struct websocket *socket, const struct channel_message *message, const char *status, hm_term payload) {
    struct channel_message answer = *message;
    answer.payload = payload;
    if (message->ref.at) /* else nobody waits */
        browser_say(all, socket, &answer, status);
}

void browser_refuse(struct channels *all, struct websocket *socket, const struct channel_message *message, const char *reason) {
    hm_build_reset(all->made);
    hm_put_format(all->made, "#{reason => ~s}", reason);
    reply(all, socket, message, "error", hm_build_error(all->made) ? EMPTY_MAP : hm_build_term(all->made));
}

static void say_fine(const struct browser *browser, const struct channel_message *message) {
    reply(browser->all, browser->socket, message, "ok", EMPTY_MAP);
}

/* ---- its channels ---- */

static bool equal(struct hm_text a, struct hm_text b) {
    return a.size == b.size && (!a.size || memcmp(a.at, b.at, a.size) == 0);
}

static struct channel *find_channel(const struct browser *browser, struct hm_text topic) {
    struct channel *channel;
    TAILQ_FOREACH(channel, &browser->channels, in_browser)
        if (equal(channel->topic, topic))
            return channel;
    return NULL;
}

void browser_remember(struct browser *browser, struct channel *channel) {
    TAILQ_INSERT_TAIL(&browser->channels, channel, in_browser);
    browser->count++;
}

void browser_forget(struct browser *browser, struct channel *channel) {
    TAILQ_REMOVE(&browser->channels, channel, in_browser);
    browser->count--;
}

static struct asked *find_route(const struct channels *all, struct hm_text topic) {
    for (size_t i = 0; i < all->options.route_count; i++)
        if (channel_route_matches(&all->options.routes[i], topic))
            return &all->asked[i];
    return NULL;
}

static void join(struct browser *browser, const struct channel_message *message) {
    struct channels *all = browser->all;
    struct channel *channel = find_channel(browser, message->topic);
    struct asked *asked = find_route(all, message->topic);
    if (channel)
        channel_dismiss(channel, "duplicate_join");
    if (!asked || message->topic.size > TOPIC_MAX) {
        browser_refuse(all, browser->socket, message, "unmatched topic");
        return;
    }
    if (browser->count >= CHANNELS_MAX) {
        browser_refuse(all, browser->socket, message, "too many channels");
        return;
    }
    int error = channel_open(all, browser, browser->socket, &browser->facts, asked, message);
    if (error)
        browser_refuse(all, browser->socket, message, hm_strerror(error));
}

static void count_early(struct browser *browser, size_t bytes) {
    if ((bytes > EARLY_BYTES) != (browser->early_bytes > EARLY_BYTES))
        websocket_pause(browser->socket, bytes > EARLY_BYTES);
    browser->early_bytes = bytes;
}

static void keep_early(struct browser *browser, struct channel *channel, const struct channel_message *message) {
    struct early_event *event = early_event_new(message);
    if (!event) {
        browser_refuse(browser->all, browser->socket, message, hm_strerror(HM_ENOMEM));
        return;
    }
    STAILQ_INSERT_TAIL(&channel->early, event, link);
    count_early(browser, browser->early_bytes + event->size_bytes);
}

static void hear(struct browser *browser, const struct channel_message *message) {
    struct channel *channel = find_channel(browser, message->topic);
    bool leaves = message_word(message->event, "phx_leave");
    if (channel_message_is_heartbeat(message)) {
        say_fine(browser, message);
    } else if (message_word(message->event, "phx_join")) {
        join(browser, message);
    } else if (!channel && leaves) {
        say_fine(browser, message);
    } else if (!channel) {
        browser_refuse(browser->all, browser->socket, message, "unmatched topic");
    } else if (message->join_ref.at && !equal(message->join_ref, channel->join_ref)) {
        /* For a former channel of this topic, which is over. */
    } else if (!channel->joined && !(leaves && STAILQ_EMPTY(&channel->early))) {
        keep_early(browser, channel, message); /* a leave waits only behind events */
    } else if (leaves) {
        say_fine(browser, message);
        channel_dismiss(channel, "left");
    } else {
        channel_ask(channel, message);
    }
}

void browser_hear_early(struct browser *browser, struct channel *channel) {
    struct early_event *event;
    while ((event = STAILQ_FIRST(&channel->early))) {
        STAILQ_REMOVE_HEAD(&channel->early, link);
        count_early(browser, browser->early_bytes - event->size_bytes);
        hear(browser, &event->message);
        free(event);
    }
}

static void hear_frame(struct browser *browser, bool binary, struct bytes frame) {
    struct channels *all = browser->all;
    struct channel_message message;
    char why[256];
    int error = channel_message_read(binary, frame, all->heard, &message, why, sizeof why);
    if (!error && message.refused)
        browser_refuse(all, browser->socket, &message, why);
    else if (!error)
        hear(browser, &message);
    if (!error)
        return;
    log_warn(all->options.sockets.log, "channels.message", "from=%s sent something that is not a Phoenix client message, and is disconnected: %s",
             browser->address, why);
    websocket_close(browser->socket, NOT_READABLE);
}

/* ---- its life ---- */

/* Version 1 of the messages is of clients before Phoenix 1.4, which send no vsn. */
static bool speaks_our_version(hm_term params) {
    hm_term version;
    struct hm_text text;
    return hm_map_get_text(params, "vsn", &version) && hm_match(version, "~b", &text) && text.size > 2 && memcmp(text.at, "2.", 2) == 0;
}

static int read_facts(struct browser *browser, const struct websocket_request *request) {
    hm_build *build = browser->all->made;
    hm_build_reset(build);
    int error = params_read(request->query, build);
    if (!error && !speaks_our_version(hm_build_term(build))) {
        log_warn(browser->all->options.sockets.log, "channels.version", "from=%s is not a client of Phoenix 1.4 or later (vsn=2.0.0): refused",
                 request->address);
        error = WEBSOCKET_WRONG_VERSION;
    }
    if (!error)
        error = hm_term_copy(hm_build_term(build), &browser->facts.params);
    hm_build_reset(build);
    if (!error && request->auth_token.at) {
        hm_put_binary(build, request->auth_token.at, request->auth_token.size);
        error = hm_build_error(build) ? HM_ENOMEM : hm_term_copy(hm_build_term(build), &browser->facts.auth_token);
    }
    return error;
}

static void free_browser(struct browser *browser) {
    free((void *)(uintptr_t)browser->facts.params.bytes);
    free((void *)(uintptr_t)browser->facts.auth_token.bytes);
    free(browser);
}

static int on_open(void *arg, struct websocket *socket, const struct websocket_request *request, void **opened) {
    struct channels *all = arg;
    struct hm_text path = request->path;
    int taken = all->self ? proxied_socket_open(all, socket, request, opened) : HM_ENOPROC;
    if (taken != HM_ENOENT)
        return taken;
    if (!all->options.route_count || !upgrade_strip_transport(&path))
        return WEBSOCKET_UNKNOWN_PATH;
    struct browser *browser = calloc(1, sizeof *browser);
    if (!browser)
        return HM_ENOMEM;
    browser->all = all;
    browser->socket = socket;
    TAILQ_INIT(&browser->channels);
    snprintf(browser->address, sizeof browser->address, "%s", request->address);
    browser->facts.address = browser->address;
    int error = read_facts(browser, request);
    if (error)
        free_browser(browser);
    else
        *opened = browser;
    return error;
}

static void leave(struct browser *browser) {
    while (!TAILQ_EMPTY(&browser->channels))
        channel_end(TAILQ_FIRST(&browser->channels), "closed");
    free_browser(browser);
}

/* ---- or the whole socket is an application's ---- */

static bool has_seat(const struct visitor *visitor) {
    return visitor->is_proxied;
}

static const hm_node_name *server_node(const struct channels *all, const struct channel_route *route) {
    hm_address server = channel_route_has_server(route) ? channel_route_address(route, all->node) : hm_to_pid(HM_NO_PID);
    return server.name ? server.node : server.pid.node;
}

/* The frame's topic is not known yet. It may be that of one of its channels, or one to join.
 * A browser that has a server keeps its pace while another server is busy. Any other can only join, which uses its allowance. */
static bool browser_must_wait(struct browser *browser, size_t size_bytes) {
    struct channels *all = browser->all;
    const struct channel *channel;
    if (!peers_any_is_busy(all->node))
        return false;
    struct allowance *for_joins = &browser->visitor.allowance;
    TAILQ_FOREACH(channel, &browser->channels, in_browser) {
        if (pressure_must_wait(all, &browser->visitor.allowance, server_node(all, channel->asked->route), size_bytes))
            return true;
        for_joins = channel_route_has_server(channel->asked->route) ? NULL : for_joins;
    }
    for (size_t i = 0; i < all->options.route_count; i++)
        if (pressure_must_wait(all, for_joins, server_node(all, &all->options.routes[i]), size_bytes))
            return true;
    return false;
}

static bool must_wait(void *arg, size_t size_bytes) {
    struct visitor *visitor = arg;
    const struct proxied_socket *seat = arg;
    pressure_begin(&visitor->allowance);
    if (!has_seat(visitor))
        return browser_must_wait(arg, size_bytes);
    return seat->link && pressure_must_wait(seat->all, &visitor->allowance, seat->session.node, size_bytes);
}

static void on_message(void *visitor, bool binary, struct bytes frame) {
    pressure_count(&((struct visitor *)visitor)->allowance, frame.size);
    if (has_seat(visitor))
        proxied_socket_hear(visitor, binary, frame);
    else
        hear_frame(visitor, binary, frame);
}

static void on_control(void *visitor, bool pong, struct bytes payload) {
    pressure_count(&((struct visitor *)visitor)->allowance, payload.size);
    if (has_seat(visitor))
        proxied_socket_hear_control(visitor, pong, payload);
}

static void on_close(void *visitor) {
    if (has_seat(visitor))
        proxied_socket_close(visitor);
    else
        leave(visitor);
}

const struct websocket_events browser_events = {
    .on_open = on_open, .must_wait = must_wait, .on_message = on_message, .on_control = on_control, .on_close = on_close};
