#include "channels/proxy/proxied_socket.h"

#include <ctype.h>
#include <stdlib.h>

#include "channels/private.h"
#include "channels/websocket/upgrade.h"

enum {
    UNPROCESSED_MAX = 256,   /* unprocessed messages of one browser before backpressure starts */
    HEARTBEAT_MAX = 200, /* bytes */
    COMPLAIN_MS = 1000,
    PROBE_MS = 500, /* how long a browser waits for the answer to a probe */
    HOLDER_PROBES = 3, /* bounds that wait when all nodes of {Name, :*} are slow */
};

static void proxied_socket_free(struct proxied_socket *proxied) {
    proxy_link_leave(proxied);
    HASH_DEL(proxied->all->seats.by_id, proxied);
    free((void *)(uintptr_t)proxied->request.bytes);
    free(proxied->choices);
    free(proxied);
}

/* ---- the decision ---- */

/* Logs at most one line a second: ten thousand browsers may find the application unavailable at once. */
static bool proxy_may_complain(struct proxy *proxy) {
    struct mono now = mono_now();
    if (proxy->complained.ns && mono_ms_between(proxy->complained, now) < COMPLAIN_MS)
        return false;
    proxy->complained = now;
    return true;
}

static void complain(struct proxied_socket *proxied, int error, hm_term answer) {
    char *text = NULL;
    if (!proxy_may_complain(&proxied->all->seats))
        return;
    if (!error && answer.size)
        (void)hm_term_print(answer, HM_SYNTAX_ELIXIR, 200, &text);
    hm_log(proxied->all->self, HM_LOG_WARN, "channels.server", "no application (--channels-socket) takes a browser at %s: %s",
           log_escape(bytes_of(proxied->path, proxied->path_size)).text, text ? text : hm_strerror(error ? error : HM_ENOENT));
    free(text);
}

static enum hm_verdict on_decision(hm_process *self, void *arg, int error, hm_term answer);
static enum hm_verdict on_probe(hm_process *self, void *arg, int error, hm_term answer);

static int proxied_socket_ask_next(struct proxied_socket *proxied) {
    struct channels *all = proxied->all;
    const struct proxy_choice *choice = &proxied->choices[proxied->tried++];
    const struct channel_route *route = &all->options.socket_routes[choice->route];
    if (choice->node && !holder_is_reachable(all->node, choice->node)) /* a call would connect to it again */
        return HM_ENOCONNECTION;
    proxied->asked = choice->node ? hm_to_name(route->name, choice->node) : channel_route_address(route, all->node);
    bool has_choice = proxied->tried < proxied->choice_count && proxied->probes < proxied->choice_count;
    if (has_choice && !(choice->node ? choice->has_answered || proxied->probes >= HOLDER_PROBES : proxy_route_connect(all, choice->route)))
        return hm_callf(all->self, proxied->asked, PROBE_MS, on_probe, proxied, "probe");
    return hm_call(all->self, proxied->asked, proxied->request, (int64_t)all->options.sockets.timeout_ms, on_decision, proxied);
}

/* Tries the next server that could own this socket, or searches for one. Returns an error when none is left. */
static int ask(struct proxied_socket *proxied) {
    int error = HM_ENOENT;
    while (error && proxied->tried < proxied->choice_count) {
        error = proxied_socket_ask_next(proxied);
        proxied->missed = proxied->missed || error;
    }
    if (error && proxied->may_search)
        error = proxy_search_wait(proxied);
    proxied->asking = !error;
    return error;
}

static bool is_unavailable(int error) {
    return error == HM_ENOPROC || error == HM_ENOCONNECTION || error == HM_EEXIT;
}

/* Frees the proxied socket. If the application has started a session, tells it that the browser is gone. */
static void dismiss(struct proxied_socket *proxied) {
    if (proxied->session.node && proxied->all->self) /* a link closes its sessions when the process `channels' exits */
        (void)hm_sendf(proxied->all->self, hm_to_pid(proxied->session), "{browser, closed}");
    proxied_socket_free(proxied);
}

/* No server is left. Logs the reason, and returns it for websocket_admit. */
static int proxied_socket_explain_refusal(struct proxied_socket *proxied) {
    const char *name = proxy_routes_missing_name(proxied);
    if (name) {
        if (proxy_may_complain(&proxied->all->seats))
            hm_log(proxied->all->self, HM_LOG_WARN, "channels.server",
                   "no application (--channels-socket) takes a browser at %s: no connected node has registered the name %s",
                   log_escape(bytes_of(proxied->path, proxied->path_size)).text, name);
        return WEBSOCKET_UNREGISTERED;
    }
    if (!proxied->missed)
        return WEBSOCKET_UNKNOWN_PATH;
    complain(proxied, proxied->failure ? proxied->failure : HM_ENOPROC, (hm_term){0});
    return HM_ENOPROC;
}

void proxied_socket_resume(struct proxied_socket *proxied) {
    struct websocket *socket = proxied->socket;
    if (!socket) {
        dismiss(proxied);
    } else if (ask(proxied) != HM_OK) {
        int error = proxied_socket_explain_refusal(proxied);
        dismiss(proxied);
        websocket_admit(socket, error);
    }
}

static enum hm_verdict on_decision(hm_process *self, void *arg, int error, hm_term answer) {
    struct proxied_socket *proxied = arg;
    struct websocket *socket = proxied->socket;
    hm_term link, session;
    proxied->asking = false;
    bool is_accepted = !error && hm_match(answer, "{ok, ~t, ~t}", &link, &session) && hm_get_pid(hm_node_of(self), session, &proxied->session);
    if (error == HM_ETIMEOUT || error == HM_ENOMEM) /* the application may still accept the browser, and would then keep its session */
        (void)hm_castf(self, proxied->asked, "{late, ~p, ~u}", hm_self(self), proxied->id);
    if (!socket) {
        dismiss(proxied);
        return HM_CONTINUE;
    }
    bool is_unmounted = !error && hm_is_atom(answer, "unmounted");
    proxied->missed = proxied->missed || is_unavailable(error);
    if (is_unavailable(error) || is_unmounted) {
        proxied->failure = error;
        proxied_socket_resume(proxied);
        return HM_CONTINUE;
    }
    if (is_accepted)
        error = proxy_link_join(proxied, link);
    else if (!error && hm_is_atom(answer, "refused"))
        error = HM_EINVAL;
    else
        complain(proxied, error, answer), error = HM_ENOPROC;
    if (error)
        dismiss(proxied);
    websocket_admit(socket, error);
    return HM_CONTINUE;
}

/* A probe waits for a node to connect, or shows that a node of {Name, :*} still runs. Unlike a connect request, it starts no session if it arrives late.
 * A slow node becomes the browser's last choice. */
static enum hm_verdict on_probe(hm_process *self, void *arg, int error, hm_term answer) {
    struct proxied_socket *proxied = arg;
    struct proxy_choice *choice = &proxied->choices[proxied->tried - 1];
    proxied->probes++;
    proxied->all->seats.routes[choice->route].known = true;
    choice->has_answered = !error;
    if (proxied->socket && !is_unavailable(error)) {
        proxied->tried--;
        if (error)
            proxy_routes_rotate(proxied->choices + proxied->tried, proxied->choice_count - proxied->tried);
        if (ask(proxied) == 0)
            return HM_CONTINUE;
    }
    return on_decision(self, proxied, HM_ENOCONNECTION, answer);
}

/* ---- the browser's connection details ---- */

static void put_headers(hm_build *build, struct hm_text headers) {
    struct hm_text name, value;
    uint32_t count = 0;
    size_t begin = hm_put_list_begin(build);
    for (; upgrade_next_header(&headers, &name, &value); count++)
        hm_put_format(build, "{~b, ~b}", name.at, name.size, value.at, value.size);
    hm_put_list_end(build, begin, count);
}

static int describe(struct proxied_socket *proxied, const struct websocket_request *request) {
    hm_build *build = proxied->all->made;
    hm_build_reset(build);
    hm_put_tuple(build, 2);
    hm_put_atom(build, "connect");
    hm_put_map(build, 8);
    hm_put_atom(build, "deflate");
    hm_put_atom(build, request->offers_deflate ? "true" : "false");
    hm_put_atom(build, "id");
    hm_put_uint64(build, proxied->id);
    hm_put_atom(build, "path");
    hm_put_binary(build, request->path.at, request->path.size);
    hm_put_atom(build, "query");
    hm_put_binary(build, request->query.at, request->query.size);
    hm_put_atom(build, "address");
    hm_put_text(build, request->address);
    hm_put_atom(build, "port");
    hm_put_uint64(build, request->port);
    hm_put_atom(build, "secure");
    hm_put_atom(build, proxied->all->options.sockets.tls ? "true" : "false");
    hm_put_atom(build, "headers");
    put_headers(build, request->headers);
    return hm_build_error(build) ? HM_ENOMEM : hm_term_copy(hm_build_term(build), &proxied->request);
}

int proxied_socket_open(struct channels *all, struct websocket *socket, const struct websocket_request *request, void **visitor) {
    struct hm_text path = request->path;
    bool is_usual = upgrade_strip_transport(&path);
    struct proxied_socket *proxied = all->options.socket_count ? calloc(1, sizeof *proxied + path.size) : NULL;
    if (!proxied)
        return all->options.socket_count ? HM_ENOMEM : HM_ENOENT;
    *proxied = (struct proxied_socket){.visitor = {.is_proxied = true}, .id = ++all->seats.last_id, .all = all, .socket = socket, .path_size = path.size};
    memcpy(proxied->path, path.at, path.size);
    proxied->arrived = mono_now();
    proxied->exact = is_usual && all->options.route_count;
    HASH_ADD(hh, all->seats.by_id, id, sizeof proxied->id, proxied);
    if (proxied->lost) {
        free(proxied);
        return HM_ENOMEM;
    }
    int error = proxy_routes_choose(proxied);
    if (!error)
        error = describe(proxied, request);
    if (!error)
        error = ask(proxied);
    if (proxied->may_search)
        proxy_search_refresh(all);
    if (error)
        proxied_socket_free(proxied);
    else
        *visitor = proxied;
    return error ? error : WEBSOCKET_LATER;
}

/* ---- the browser's messages ---- */

/* Heartbeats are answered here, to spare the application. This node notices when the application is gone. */
static bool answer_heartbeat(const struct proxied_socket *proxied, struct bytes frame) {
    static const char WORD[] = "\"heartbeat\"";
    struct channels *all = proxied->all;
    struct channel_message message;
    char why[128];
    if (frame.size > HEARTBEAT_MAX || !memmem(frame.at, frame.size, WORD, sizeof WORD - 1) ||
        channel_message_read(false, frame, all->heard, &message, why, sizeof why) || message.refused || !channel_message_is_heartbeat(&message))
        return false;
    message.payload = EMPTY_MAP;
    return browser_say(all, proxied->socket, &message, "ok");
}

static void forward(struct proxied_socket *proxied, const char *kind, struct bytes message) {
    hm_build *build = proxied->all->made;
    hm_build_reset(build);
    hm_put_format(build, "{browser, ~a, ~b}", kind, message.at, message.size);
    if (hm_build_error(build) || hm_send(proxied->all->self, hm_to_pid(proxied->session), hm_build_term(build))) {
        websocket_close(proxied->socket, PROXY_RECONNECT); /* otherwise the browser would wait for a reply to the lost message */
        return;
    }
    if (++proxied->unprocessed < UNPROCESSED_MAX || proxied->paused)
        return;
    proxied->paused = true;
    websocket_pause(proxied->socket, true);
}

void proxied_socket_hear(struct proxied_socket *proxied, bool binary, struct bytes message) {
    if (proxied->link && (binary || !answer_heartbeat(proxied, message)))
        forward(proxied, binary ? "binary" : "text", message);
}

void proxied_socket_hear_control(struct proxied_socket *proxied, bool pong, struct bytes payload) {
    if (proxied->link && proxied->controls)
        forward(proxied, pong ? "pong" : "ping", payload);
}

void proxied_socket_close(struct proxied_socket *proxied) {
    proxied->socket = NULL;
    if (!proxied->asking)
        dismiss(proxied);
}

void proxy_end(struct channels *all) {
    struct proxied_socket *proxied, *next;
    HASH_ITER(hh, all->seats.by_id, proxied, next) {
        struct websocket *socket = proxied->socket;
        if (!proxied->asking)
            continue;
        proxied_socket_free(proxied);
        if (socket)
            websocket_admit(socket, HM_ENOPROC);
    }
    proxy_links_end(all);
    for (size_t i = 0; i < all->options.socket_count; i++) {
        holders_fini(&all->seats.routes[i].holders);
        all->seats.routes[i] = (struct proxy_route){0};
    }
}
