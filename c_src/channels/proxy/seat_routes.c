/* The order in which a browser tries the routes of --channels-socket. */
#include "channels/proxy/seat.h"

#include <stdlib.h>

#include "channels/private.h"

/* A socket's path may extend the route's path, as in `websocket: [path: "/:org/ws"]'. The application checks the rest. */
static bool is_for_route(const struct seat *seat, const struct channel_route *route) {
    if (!route->size)
        return true;
    if (route->size > seat->path_size || memcmp(route->topic, seat->path, route->size) != 0)
        return false;
    return route->size == seat->path_size || (!seat->exact && seat->path[route->size] == '/');
}

static void clear_if_peer(void *arg, const hm_node_name *peer) {
    const hm_node_name **name = arg;
    if (*name == peer)
        *name = NULL;
}

bool seat_route_connect(struct channels *all, size_t route) {
    const hm_node_name *absent = channel_route_address(&all->options.socket_routes[route], all->node).node;
    hm_nodes(all->node, HM_NODES_CONNECTED, clear_if_peer, (void *)&absent);
    return !absent || hm_connect(all->node, absent, NULL, NULL) == HM_EINVAL; /* the route names this node */
}

void seat_routes_rotate(size_t *routes, size_t count) {
    size_t first = routes[0];
    memmove(routes, routes + 1, (count - 1) * sizeof *routes);
    routes[count - 1] = first;
}

int seat_routes_choose(struct seat *seat) {
    struct channels *all = seat->all;
    size_t total = all->options.socket_count, preferred = 0;
    if (!all->seats.routes)
        all->seats.routes = calloc(total, sizeof *all->seats.routes);
    struct seat_route *states = all->seats.routes;
    size_t *order = seat->routes = calloc(total, sizeof *order);
    if (!states || !order)
        return HM_ENOMEM;
    for (size_t route = 0; route < total; route++) {
        if (!is_for_route(seat, &all->options.socket_routes[route]))
            continue;
        bool is_connected = seat_route_connect(all, route);
        size_t last = seat->route_count++;
        size_t place = is_connected || !states[route].known ? preferred++ : last;
        order[last] = order[place];
        order[place] = route;
        states[route].known = states[route].known || is_connected;
    }
    size_t sharing = preferred ? preferred : seat->route_count;
    if (!sharing)
        return HM_ENOENT;
    for (size_t turn = states[order[0]].turn++ % sharing; turn > 0; turn--)
        seat_routes_rotate(order, sharing);
    return HM_OK;
}
