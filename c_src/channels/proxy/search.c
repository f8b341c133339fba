/*
 * When the nodes are checked for the names of {Name, :*}. No signal announces that a name has been registered, so a timer repeats the check.
 *
 * A browser that has no server left waits for a search: a check that begins after the browser's arrival. It is therefore not refused because of an old
 * answer. All waiting browsers share one search.
 *
 * The timer fires every second, and a search waits up to 500 ms for a node's answer. A node that has the name but does not answer in that time is
 * tried last.
 */

#include "channels/private.h"
#include "channels/proxy/proxied_socket.h"

enum {
    IDLE_MS = 1000,
    BUSY_MS = 100, /* between checks while browsers arrive */
    SEARCH_MS = 5, /* between looks at the answers while browsers wait */
};

static int search_schedule(struct channels *all, int64_t delay_ms) {
    struct proxy_search *search = &all->seats.search;
    uint64_t timer;
    int error = hm_send_after(all->self, delay_ms, (hm_term){(const unsigned char *)"w\6search", 8}, &timer);
    if (error)
        return error;
    if (search->has_timer)
        (void)hm_cancel_timer(all->self, search->timer);
    search->timer = timer;
    search->has_timer = true;
    return HM_OK;
}

/* Returns true while answers are expected. */
static bool search_check_nodes(struct channels *all, struct mono since) {
    bool is_expected = false;
    all->seats.search.checked = mono_now();
    for (size_t i = 0; i < all->options.socket_count; i++) {
        const struct channel_route *route = &all->options.socket_routes[i];
        if (route->anywhere && holders_check(&all->seats.routes[i].holders, all->self, route->name, since))
            is_expected = true;
    }
    return is_expected;
}

int proxy_search_start(struct channels *all) {
    all->seats.search = (struct proxy_search){0};
    TAILQ_INIT(&all->seats.search.waiting);
    for (size_t i = 0; i < all->options.socket_count; i++)
        if (all->options.socket_routes[i].anywhere)
            return search_schedule(all, IDLE_MS);
    return HM_OK;
}

void proxy_search_refresh(struct channels *all) {
    if (mono_ms_between(all->seats.search.checked, mono_now()) >= BUSY_MS)
        (void)search_check_nodes(all, mono_now());
}

int proxy_search_wait(struct proxied_socket *proxied) {
    struct proxy_search *search = &proxied->all->seats.search;
    if (TAILQ_EMPTY(&search->waiting)) {
        int error = search_schedule(proxied->all, SEARCH_MS);
        if (error)
            return error;
        search->began = mono_now();
        (void)search_check_nodes(proxied->all, search->began);
    }
    TAILQ_INSERT_TAIL(&search->waiting, proxied, in_search);
    return HM_OK;
}

void proxy_search_continue(struct channels *all) {
    struct proxy_search *search = &all->seats.search;
    bool is_idle = TAILQ_EMPTY(&search->waiting);
    bool is_over = !search_check_nodes(all, is_idle ? mono_now() : search->began);
    search->has_timer = search_schedule(all, is_idle ? IDLE_MS : SEARCH_MS) == HM_OK;
    struct proxied_socket *next;
    for (struct proxied_socket *proxied = TAILQ_FIRST(&search->waiting); proxied; proxied = next) {
        next = TAILQ_NEXT(proxied, in_search);
        proxied->may_search = search->has_timer && !(is_over && proxied->arrived.ns <= search->began.ns);
        if (proxy_routes_extend(proxied) || !proxied->may_search || !proxied->socket) {
            TAILQ_REMOVE(&search->waiting, proxied, in_search);
            proxied_socket_resume(proxied);
        }
    }
    if (is_over)
        search->began = mono_now();
}

bool proxy_search_hear_down(struct channels *all, const hm_ref *monitor) {
    for (size_t i = 0; i < all->options.socket_count; i++)
        if (holders_hear_down(&all->seats.routes[i].holders, monitor))
            return true;
    return false;
}
