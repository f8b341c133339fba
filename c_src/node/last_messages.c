#include "node/last_messages.h"

#include <event2/event.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/peers.h"

enum { TURN_BUDGET = 64, REDIAL_MS = 50 };

/* The messages for one peer, in a list of all peers. */
struct last_messages {
    struct last_messages *next;
    const hm_node_name *peer;
    struct pending_list unsent;
    struct dist *dist;
    struct channel *channel;
    struct alarm redial;
    char why[256];
};

/* ---- the messages ---- */

/* Links and monitors have ended with their processes. */
static bool outlives_sender(const struct pending_signal *pending) {
    enum control_kind kind = pending->control.kind;
    return kind == CONTROL_SEND || kind == CONTROL_SEND_NAME || kind == CONTROL_SEND_ALIAS || kind == CONTROL_EXIT2 ||
           kind == CONTROL_SPAWN_REQUEST;
}

static size_t unsent_count(const struct pending_list *unsent) {
    size_t count = 0;
    const struct pending_signal *pending;
    STAILQ_FOREACH(pending, unsent, link)
        count += outlives_sender(pending);
    return count;
}

static void unsent_free_first(struct pending_list *unsent) {
    struct pending_signal *pending = STAILQ_FIRST(unsent);
    STAILQ_REMOVE_HEAD(unsent, link);
    block_release(pending->payload);
    free(pending);
}

static void unsent_drop(struct hm_node *node, const hm_node_name *peer, struct pending_list *unsent, const char *why) {
    size_t count = unsent_count(unsent);
    node->dist.counters.unsent += count > 0;
    if (count)
        log_warn(&node->log, "peer.unsent", "node=%s this node stops, and drops %zu %s: %s", hm_node_name_text(peer), count,
                 count == 1 ? "message" : "messages", why);
    while (!STAILQ_EMPTY(unsent))
        unsent_free_first(unsent);
}

static void last_take_from(void *arg, struct peer *peer) {
    struct last_messages **all = arg;
    struct pending_list unsent = STAILQ_HEAD_INITIALIZER(unsent);
    peer_take_pending(peer, &unsent);
    struct last_messages *messages = unsent_count(&unsent) ? malloc(sizeof *messages) : NULL;
    if (!messages) {
        unsent_drop(peer_node(peer), peer_name(peer), &unsent, hm_strerror(HM_ENOMEM));
        return;
    }
    *messages = (struct last_messages){.next = *all, .peer = peer_name(peer), .why = "no connection was made in time"};
    STAILQ_INIT(&messages->unsent);
    STAILQ_CONCAT(&messages->unsent, &unsent);
    *all = messages;
}

struct last_messages *last_messages_take(struct hm_node *node) {
    struct last_messages *all = NULL;
    if (node->role != NODE_WORKER) /* a worker cannot connect to its VM */
        peers_each(node, last_take_from, (void *)&all);
    return all;
}

/* ---- one connection ---- */

static void last_dial(struct alarm *alarm) {
    struct last_messages *messages = alarm_owner(alarm, struct last_messages, redial);
    messages->channel = channel_dial(messages->dist, messages->peer);
    if (messages->channel)
        channel_set_user(messages->channel, messages);
}

static const char *last_cookie(void *arg, const hm_node_name *peer) {
    const struct hm_node *node = arg;
    (void)peer;
    return node->cookie;
}

static bool last_on_up(void *arg, struct channel *channel) {
    struct last_messages *messages = channel_user(channel);
    const struct pending_signal *pending;
    (void)arg;
    while ((pending = STAILQ_FIRST(&messages->unsent))) {
        struct block *block = pending->payload;
        hm_term payload = block ? (hm_term){block->at, block->size} : (hm_term){0};
        int error = outlives_sender(pending) ? channel_send(channel, &pending->control, payload, block) : HM_OK;
        if (error) {
            snprintf(messages->why, sizeof messages->why, "%s", hm_strerror(error));
            break;
        }
        unsent_free_first(&messages->unsent);
    }
    return true;
}

static void last_on_down(void *arg, struct channel *channel, enum down_reason reason, const char *detail) {
    struct last_messages *messages = channel_user(channel);
    (void)arg;
    messages->channel = NULL;
    snprintf(messages->why, sizeof messages->why, "%s%s%s", down_reason_text(reason), *detail ? ": " : "", detail);
    /* The peer may not have noticed yet that the node's earlier attempt has ended. */
    bool is_temporary = reason == DOWN_CLOSED || reason == DOWN_SIMULTANEOUS || reason == DOWN_ALIVE;
    if (is_temporary && !STAILQ_EMPTY(&messages->unsent))
        alarm_set_ms(messages->dist->alarms, &messages->redial, REDIAL_MS);
}

static void last_ignore_event(void *arg, struct channel *channel) {
    (void)arg, (void)channel;
}

static void last_ignore_busy(void *arg, struct channel *channel, bool busy) {
    (void)arg, (void)channel, (void)busy;
}

static void last_ignore_control(void *arg, struct channel *channel, const struct control *control, hm_term payload, struct block *shared) {
    (void)arg, (void)channel, (void)control, (void)payload, (void)shared;
}

static const struct channel_events last_events = {
    .cookie = last_cookie,
    .on_up = last_on_up,
    .on_down = last_on_down,
    .on_proved = last_ignore_event,
    .on_room = last_ignore_event,
    .on_busy = last_ignore_busy,
    .on_control = last_ignore_control,
};

/* ---- the loop ---- */

/* Gives dist the node's settings and a new loop. Call last_loop_close also after a failure. */
static bool last_loop_open(struct dist *dist, const struct hm_node *node) {
    *dist = node->dist;
    dist->events = &last_events;
    dist->flags &= ~FLAG_PUBLISHED;
    dist->tunes_peers = false;
    dist->linger_us = 0;
    dist->keep = (struct malloc_tuning){0};
    dist->spares = (struct spares){0};
    dist->dns = NULL;
    dist->atoms = NULL;
    dist->base = event_base_new();
    dist->turn = dist->base ? turn_new(dist->base, TURN_BUDGET) : NULL;
    dist->alarms = dist->base ? alarms_new(dist->base) : NULL;
    return dist->turn && dist->alarms;
}

static void last_loop_close(struct dist *dist) {
    turn_free(dist->turn);
    dist_fini(dist);
    alarms_free(dist->alarms);
    if (dist->base)
        event_base_free(dist->base);
}

static bool last_is_connecting(const struct last_messages *all) {
    for (const struct last_messages *each = all; each; each = each->next)
        if (each->redial.is_set || (each->channel && !channel_is_up(each->channel)))
            return true;
    return false;
}

static void last_loop_run(struct dist *dist, struct last_messages *all, struct mono deadline) {
    int64_t left_ms = mono_ms_between(mono_now(), deadline);
    struct timeval left = timeval_of_ms(left_ms);
    if (left_ms <= 0 || event_base_loopexit(dist->base, &left) != 0)
        return;
    for (struct last_messages *each = all; each; each = each->next) {
        each->dist = dist;
        each->redial.fire = last_dial;
        last_dial(&each->redial);
    }
    while (last_is_connecting(all) && !event_base_got_exit(dist->base))
        if (event_base_loop(dist->base, EVLOOP_ONCE) != 0)
            break;
    for (struct last_messages *each = all; each; each = each->next) {
        if (each->channel && channel_is_up(each->channel))
            channels_take_leave_by(&each->channel, 1, deadline);
        channel_close(each->channel);
    }
}

void last_messages_deliver(struct hm_node *node, struct last_messages *messages, struct mono deadline) {
    if (!messages)
        return;
    struct dist dist;
    if (last_loop_open(&dist, node))
        last_loop_run(&dist, messages, deadline);
    node->dist.counters.unsent = dist.counters.unsent;
    last_loop_close(&dist);
    while (messages) {
        struct last_messages *next = messages->next;
        unsent_drop(node, messages->peer, &messages->unsent, messages->why);
        free(messages);
        messages = next;
    }
}
