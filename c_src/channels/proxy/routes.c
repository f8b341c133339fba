/* The order in which a browser tries the routes of --channels-socket. */

#include <stdlib.h>

#include "channels/private.h"
#include "channels/proxy/proxied_socket.h"

/* A socket's path may extend the route's path, as in `websocket: [path: "/:org/ws"]'. The application checks the rest. */
static bool is_for_route(const struct proxied_socket *proxied, const struct channel_route *route) {
    if (!route->size)
        return true;
    if (route->size > proxied->path_size || memcmp(route->topic, proxied->path, route->size) != 0)
        return false;
    return route->size == proxied->path_size || (!proxied->exact && proxied->path[route->size] == '/');
}

static void clear_if_peer(void *arg, const hm_node_name *peer) {
    const hm_node_name **name = arg;
    if (*name == peer)
        *name = NULL;
}

bool proxy_route_connect(struct channels *all, size_t route) {
    const hm_node_name *absent = channel_route_address(&all->options.socket_routes[route], all->node).node;
    hm_nodes(all->node, HM_NODES_CONNECTED, clear_if_peer, (void *)&absent);
    return !absent || hm_connect(all->node, absent, NULL, NULL) == HM_EINVAL; /* the route names this node */
}

void proxy_routes_rotate(struct proxy_choice *choices, size_t count) {
    struct proxy_choice first = choices[0];
    memmove(choices, choices + 1, (count - 1) * sizeof *choices);
    choices[count - 1] = first;
}

/* Adds an untried choice. The first *preferred of those come before the others. */
static int choices_add(struct proxied_socket *proxied, struct proxy_choice choice, bool is_preferred, size_t *preferred) {
    struct proxy_choice *choices = realloc(proxied->choices, (proxied->choice_count + 1) * sizeof *choices);
    if (!choices)
        return HM_ENOMEM;
    proxied->choices = choices;
    size_t last = proxied->choice_count++;
    size_t place = is_preferred ? proxied->tried + (*preferred)++ : last;
    if (place != last)
        choices[last] = choices[place];
    choices[place] = choice;
    return HM_OK;
}

static bool choices_have_tried(const struct proxied_socket *proxied, struct proxy_choice choice) {
    for (size_t i = 0; i < proxied->tried; i++)
        if (proxied->choices[i].route == choice.route && proxied->choices[i].node == choice.node)
            return true;
    return false;
}

static int choices_add_holders(struct proxied_socket *proxied, size_t route, size_t *preferred) {
    const struct holder *holder;
    LIST_FOREACH(holder, &proxied->all->seats.routes[route].holders, next) {
        struct proxy_choice choice = {.route = route, .node = holder->node};
        if (holder->has_name && !choices_have_tried(proxied, choice) && choices_add(proxied, choice, !holder_is_silent(holder), preferred))
            return HM_ENOMEM;
    }
    return HM_OK;
}

static int choices_add_fixed(struct proxied_socket *proxied, size_t route, size_t *preferred) {
    struct proxy_route *state = &proxied->all->seats.routes[route];
    bool is_connected = proxy_route_connect(proxied->all, route);
    bool is_preferred = is_connected || !state->known;
    state->known = state->known || is_connected;
    return choices_add(proxied, (struct proxy_choice){.route = route}, is_preferred, preferred);
}

/* Returns false if no choice is left. */
static bool choices_take_turn(struct proxied_socket *proxied, size_t preferred) {
    size_t sharing = preferred ? preferred : proxied->choice_count - proxied->tried;
    if (!sharing)
        return false;
    struct proxy_choice *untried = proxied->choices + proxied->tried;
    for (size_t turn = proxied->all->seats.routes[untried->route].turn++ % sharing; turn > 0; turn--)
        proxy_routes_rotate(untried, sharing);
    return true;
}

int proxy_routes_choose(struct proxied_socket *proxied) {
    const struct channels_options *options = &proxied->all->options;
    size_t preferred = 0;
    for (size_t i = 0; i < options->socket_count; i++) {
        const struct channel_route *route = &options->socket_routes[i];
        if (!is_for_route(proxied, route))
            continue;
        int error = route->anywhere ? choices_add_holders(proxied, i, &preferred) : choices_add_fixed(proxied, i, &preferred);
        if (error)
            return error;
        proxied->may_search = proxied->may_search || route->anywhere;
    }
    return choices_take_turn(proxied, preferred) || proxied->may_search ? HM_OK : HM_ENOENT;
}

bool proxy_routes_extend(struct proxied_socket *proxied) {
    const struct channels_options *options = &proxied->all->options;
    size_t preferred = 0;
    for (size_t i = 0; i < options->socket_count; i++)
        if (is_for_route(proxied, &options->socket_routes[i]) && choices_add_holders(proxied, i, &preferred))
            proxied->missed = true;
    return choices_take_turn(proxied, preferred);
}

static bool route_has_holder(const struct proxy_route *state) {
    const struct holder *holder;
    LIST_FOREACH(holder, &state->holders, next)
        if (holder->has_name)
            return true;
    return false;
}

const char *proxy_routes_missing_name(const struct proxied_socket *proxied) {
    for (size_t i = 0; i < proxied->all->options.socket_count; i++) {
        const struct channel_route *route = &proxied->all->options.socket_routes[i];
        if (route->anywhere && is_for_route(proxied, route) && !route_has_holder(&proxied->all->seats.routes[i]))
            return route->name;
    }
    return NULL;
}
