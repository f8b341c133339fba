#include "node/node_watches.h"

#include <stdlib.h>

struct node_watch {
    TAILQ_ENTRY(node_watch) link;
    hm_process *process;
    LIST_HEAD(, node_news) news;
    struct node_watch *next; /* of the same process */
    unsigned options;        /* enum node_watch_option */
    bool is_subscription;    /* else it is the one watch of node_watches_add */
};

/* What a watch will be told of a peer. */
struct node_news {
    LIST_ENTRY(node_news) of_peer, of_watch;
    struct node_watch *watch;
    struct peer *peer;
    struct message *up, *down; /* NULL: told */
    bool visible;
};

static void put_item(hm_build *build, unsigned options, const char *key, const char *atom) {
    if (!(options & WATCH_AS_MAP))
        hm_put_tuple(build, 2);
    hm_put_atom(build, key);
    hm_put_atom(build, atom);
}

static void put_info(hm_build *build, const struct node_news *news, const char *reason) {
    unsigned options = news->watch->options;
    bool with_reason = reason && options & WATCH_WITH_REASON, with_type = options & WATCH_WITH_TYPE;
    if (options & WATCH_AS_MAP)
        hm_put_map(build, (uint32_t)with_reason + with_type);
    else
        hm_put_list(build, (uint32_t)with_reason + with_type);
    if (with_reason)
        put_item(build, options, "nodedown_reason", reason);
    if (with_type)
        put_item(build, options, "node_type", news->visible ? "visible" : "hidden");
    if (!(options & WATCH_AS_MAP))
        hm_put_nil(build);
}

/* nodedown with a reason, nodeup without. */
static struct message *make_message(const struct node_news *news, const char *reason) {
    const struct peer *peer = news->peer;
    bool with_info = news->watch->options & (WATCH_WITH_TYPE | WATCH_WITH_REASON | WATCH_AS_MAP);
    struct hm_node *node = peer_node(peer);
    hm_build *build = node_build_take(node);
    struct message *message = NULL;
    if (!build)
        return NULL;
    hm_put_tuple(build, with_info ? 3 : 2);
    hm_put_atom(build, reason ? "nodedown" : "nodeup");
    hm_put_atom(build, hm_node_name_text(peer_name(peer)));
    if (with_info)
        put_info(build, news, reason);
    if (hm_build_error(build) == HM_OK)
        message = message_new(MESSAGE_TERM, hm_build_term(build), NULL);
    node_build_give(node, build);
    if (message)
        message->always = true;
    return message;
}

static void drop_news(struct node_news *news) {
    LIST_REMOVE(news, of_peer);
    LIST_REMOVE(news, of_watch);
    message_free(news->up);
    message_free(news->down);
    free(news);
}

static void drop_news_of_peer(struct peer *peer) {
    struct node_news *news;
    while ((news = LIST_FIRST(&peer_relations(peer)->news)))
        drop_news(news);
}

static int prepare(struct node_watch *watch, struct peer *peer, bool visible, bool with_up) {
    struct node_news *news = calloc(1, sizeof *news);
    if (!news)
        return HM_ENOMEM;
    news->watch = watch;
    news->peer = peer;
    news->visible = visible;
    LIST_INSERT_HEAD(&peer_relations(peer)->news, news, of_peer);
    LIST_INSERT_HEAD(&watch->news, news, of_watch);
    news->down = make_message(news, "connection_closed");
    news->up = with_up ? make_message(news, NULL) : NULL;
    if (news->down && (news->up || !with_up))
        return HM_OK;
    drop_news(news);
    return HM_ENOMEM;
}

/* ---- watches ---- */

struct preparing {
    struct node_watch *watch;
    bool hidden; /* those of the hidden peers, else those of the others */
    int error;
};

static void prepare_peer(void *arg, struct peer *peer) {
    struct preparing *preparing = arg;
    if (preparing->error == HM_OK && peer_is_up(peer) && peer_is_visible(peer) != preparing->hidden)
        preparing->error = prepare(preparing->watch, peer, !preparing->hidden, false);
}

static int prepare_peers(struct node_watch *watch, bool hidden) {
    struct preparing preparing = {.watch = watch, .hidden = hidden};
    peers_each(watch->process->node, prepare_peer, &preparing);
    return preparing.error;
}

static void drop_hidden(struct node_watch *watch) {
    struct node_news *news, *next;
    for (news = LIST_FIRST(&watch->news); news; news = next) {
        next = LIST_NEXT(news, of_watch);
        if (!peer_is_visible(news->peer))
            drop_news(news);
    }
}

static int change(struct node_watch *watch, bool all) {
    int error = all && !(watch->options & WATCH_HIDDEN) ? prepare_peers(watch, true) : HM_OK;
    if (error != HM_OK || !all)
        drop_hidden(watch);
    if (error == HM_OK)
        watch->options = WATCH_VISIBLE | (all ? WATCH_HIDDEN : 0);
    return error;
}

/* Takes the watch out of the list of its process. */
static void drop_watch(struct node_watch **place) {
    struct node_watch *watch = *place;
    struct node_news *news;
    while ((news = LIST_FIRST(&watch->news)))
        drop_news(news);
    TAILQ_REMOVE(&watch->process->node->watches, watch, link);
    *place = watch->next;
    free(watch);
}

static int add_watch(hm_process *process, unsigned options, bool is_subscription) {
    struct node_watch *watch = calloc(1, sizeof *watch);
    if (!watch)
        return HM_ENOMEM;
    *watch = (struct node_watch){.process = process, .next = process->node_watch, .options = options, .is_subscription = is_subscription};
    LIST_INIT(&watch->news);
    TAILQ_INSERT_TAIL(&process->node->watches, watch, link);
    process->node_watch = watch;
    int error = options & WATCH_VISIBLE ? prepare_peers(watch, false) : HM_OK;
    if (error == HM_OK && options & WATCH_HIDDEN)
        error = prepare_peers(watch, true);
    if (error != HM_OK)
        drop_watch(&process->node_watch);
    return error;
}

int node_watches_add(hm_process *process, bool all) {
    for (struct node_watch *watch = process->node_watch; watch; watch = watch->next)
        if (!watch->is_subscription)
            return change(watch, all);
    return add_watch(process, WATCH_VISIBLE | (all ? WATCH_HIDDEN : 0), false);
}

void node_watches_remove(hm_process *process) {
    while (process->node_watch)
        drop_watch(&process->node_watch);
}

int node_watches_subscribe(hm_process *process, unsigned options) {
    return add_watch(process, options, true);
}

void node_watches_unsubscribe(hm_process *process, unsigned options) {
    for (struct node_watch **place = &process->node_watch; *place;) {
        if ((*place)->is_subscription && (*place)->options == options)
            drop_watch(place);
        else
            place = &(*place)->next;
    }
}

/* ---- telling ---- */

int node_watches_prepare(struct peer *peer, bool visible) {
    struct node_watch *watch;
    TAILQ_FOREACH(watch, &peer_node(peer)->watches, link) {
        if (watch->options & (visible ? WATCH_VISIBLE : WATCH_HIDDEN) && prepare(watch, peer, visible, true) != HM_OK) {
            drop_news_of_peer(peer);
            return HM_ENOMEM;
        }
    }
    return HM_OK;
}

static void deliver(const struct node_news *news, struct message *message) {
    message->untraced = peer_node(news->peer)->trace_quiet;
    process_deliver(news->watch->process, message);
}

void node_watches_tell_up(struct peer *peer) {
    struct node_news *news;
    LIST_FOREACH(news, &peer_relations(peer)->news, of_peer) {
        deliver(news, news->up);
        news->up = NULL;
    }
}

void node_watches_tell_down(struct peer *peer, const char *reason) {
    struct node_news *news;
    LIST_FOREACH(news, &peer_relations(peer)->news, of_peer) {
        struct message *exact = news->watch->options & WATCH_WITH_REASON ? make_message(news, reason) : NULL;
        if (exact)
            message_free(news->down);
        deliver(news, exact ? exact : news->down);
        news->down = NULL;
    }
    drop_news_of_peer(peer);
}
