/*
 * Sends the presence list of a topic to browsers, for `new Presence(channel)' of phoenix.js. A struct presence_list is one tracker's list for one topic,
 * with the channels that wait for it. An `audience' is the topic's subscribers.
 *
 * When thousands of browsers join at once, one list is built for all that wait. The next list is built after a pause that grows with the time the last one
 * took, so lists take only a part of the node's time.
 *
 * If a transient error keeps a browser from getting its list, the browser must join again: phoenix.js holds back all later changes until it has a list.
 */
#include "channels/private.h"

#include <stdlib.h>

#include <hermod/metrics.h>

enum {
    ASK_MS = 5000,
    PAUSE = 4,          /* the pause, as a multiple of the time that a list took */
    PAUSE_MAX_MS = 500,
    KEEP_MS = 1000,     /* how long an unused list is kept */
};

struct presence_list {
    TAILQ_ENTRY(presence_list) link; /* in all->rolls */
    LIST_ENTRY(presence_list) in_audience;
    struct channels *all;
    struct audience *audience; /* NULL: the topic has no subscribers left */
    struct channel_list waiting;
    struct block *frame; /* the encoded list; NULL once the presences have changed */
    struct mono begun, next, used; /* next: the earliest time to ask again */
    bool asking;
    struct hm_text topic; /* stored after the tracker's name */
    char tracker[];
};

static struct presence_list *find(struct audience *audience, struct hm_text tracker) {
    struct presence_list *list;
    LIST_FOREACH(list, audience_rolls(audience), in_audience)
        if (strlen(list->tracker) == tracker.size && memcmp(list->tracker, tracker.at, tracker.size) == 0)
            return list;
    return NULL;
}

static struct presence_list *add(struct channel *channel, struct hm_text tracker) {
    struct presence_list *list = calloc(1, sizeof *list + tracker.size + 1 + channel->topic.size);
    if (!list)
        return NULL;
    char *topic = list->tracker + tracker.size + 1;
    memcpy(list->tracker, tracker.at, tracker.size);
    memcpy(topic, channel->topic.at, channel->topic.size);
    list->topic = (struct hm_text){topic, channel->topic.size};
    list->all = channel->all;
    list->audience = channel->audience;
    TAILQ_INIT(&list->waiting);
    LIST_INSERT_HEAD(audience_rolls(list->audience), list, in_audience);
    TAILQ_INSERT_TAIL(&list->all->rolls, list, link);
    return list;
}

static void drop(struct presence_list *list) {
    struct channel *channel;
    while ((channel = TAILQ_FIRST(&list->waiting)))
        presence_list_forget(channel);
    if (list->audience)
        LIST_REMOVE(list, in_audience);
    TAILQ_REMOVE(&list->all->rolls, list, link);
    block_release(list->frame);
    free(list);
}

void presence_list_forget(struct channel *channel) {
    if (channel->roll)
        TAILQ_REMOVE(&channel->roll->waiting, channel, in_roll);
    channel->roll = NULL;
}

/* ---- time ---- */

/* Schedules presence_lists_go_on for that time or earlier. */
static void schedule(struct channels *all, int64_t ms) {
    struct mono then = mono_after_ms(mono_now(), ms);
    unsigned char room[HM_ATOM_ROOM];
    if (all->rolls_due.ns && all->rolls_due.ns <= then.ns)
        return;
    if (hm_send_after(all->self, ms > 0 ? ms : 1, hm_atom_in(room, "rolls"), NULL) == 0)
        all->rolls_due = then;
}

/* ---- the list ---- */

static void complain(const struct presence_list *list, const char *why) {
    hm_log(list->all->self, HM_LOG_WARN, "channels.presence", "browsers get no presence list for %s: %s",
           log_escape(bytes_of(list->topic.at, list->topic.size)).text, why);
}

/* Errors that are worth a retry. */
static bool is_transient(int error) {
    return error == HM_ETIMEOUT || error == HM_ENOMEM || error == HM_ELIMIT || error == HM_EEXIT;
}

/* Removing the last subscriber frees the audience and its list, so the waiting channels are first moved to a local list. */
static void fail(struct presence_list *list, int error) {
    struct channel_list waiting = TAILQ_HEAD_INITIALIZER(waiting);
    struct channel *channel;
    complain(list, error == HM_EBADTERM ? "the answer is not a map" : hm_strerror(error));
    TAILQ_CONCAT(&waiting, &list->waiting, in_roll);
    TAILQ_FOREACH(channel, &waiting, in_roll)
        channel->roll = NULL;
    while ((channel = TAILQ_FIRST(&waiting))) {
        TAILQ_REMOVE(&waiting, channel, in_roll);
        if (is_transient(error))
            channel_join_again(channel, "no_presence");
    }
}

/* Every browser gets the same bytes, without a join_ref, like a broadcast. The list includes the held-back changes, so they are not sent after it. */
static void send_list(struct presence_list *list) {
    struct channel *channel;
    list->used = mono_now();
    audience_tell_held(list->audience);
    while ((channel = TAILQ_FIRST(&list->waiting))) {
        presence_list_forget(channel);
        websocket_send(channel->socket, list->frame);
        websocket_hurry(channel->socket);
    }
}

static enum hm_verdict on_list(hm_process *self, void *arg, int error, hm_term presences) {
    struct presence_list *list = arg;
    struct channel_message message = {.topic = list->topic, .event = hm_text_of("presence_state"), .payload = presences};
    (void)self;
    list->asking = false;
    if (!list->audience) {
        drop(list);
        return HM_CONTINUE;
    }
    if (!error && hm_term_type(presences) != HM_TYPE_MAP)
        error = HM_EBADTERM;
    if (!error && !(list->frame = message_frame(list->all, &message, NULL)))
        error = HM_ENOENT; /* message_frame has logged the reason */
    int64_t pause = PAUSE * mono_ms_between(list->begun, mono_now());
    list->next = mono_after_ms(mono_now(), pause < PAUSE_MAX_MS ? pause : PAUSE_MAX_MS);
    schedule(list->all, KEEP_MS);
    if (error)
        fail(list, error);
    else
        send_list(list);
    return HM_CONTINUE;
}

/* Asks the local replica, so the list is consistent with the presence_diffs that follow. */
static void ask(struct presence_list *list) {
    hm_build *build = list->all->made;
    hm_build_reset(build);
    hm_put_format(build, "{presences, ~b}", list->topic.at, list->topic.size);
    list->begun = mono_now();
    list->asking = !hm_build_error(build) && hm_call(list->all->self, hm_to_name(list->tracker, NULL), hm_build_term(build), ASK_MS, on_list, list) == 0;
    if (!list->asking) /* out of memory */
        list->next = mono_after_ms(list->begun, PAUSE_MAX_MS);
}

/* ---- channels that want the list ---- */

static void ask_when_due(struct presence_list *list) {
    int64_t wait = mono_ms_between(mono_now(), list->next);
    if (wait <= 0)
        ask(list);
    if (!list->asking)
        schedule(list->all, mono_ms_between(mono_now(), list->next));
}

void presence_list_want(struct channel *channel, struct hm_text tracker) {
    struct channels *all = channel->all;
    if (!all->self || !channel->audience)
        return;
    presence_list_forget(channel); /* phoenix.js has one list for a channel, so the last request wins */
    struct presence_list *list = find(channel->audience, tracker);
    if (!list && !(list = add(channel, tracker))) {
        channel_join_again(channel, "no_presence");
        return;
    }
    channel->roll = list;
    TAILQ_INSERT_TAIL(&list->waiting, channel, in_roll);
    if (list->frame)
        send_list(list);
    else if (!list->asking && TAILQ_FIRST(&list->waiting) == channel)
        ask_when_due(list);
}

void presence_lists_go_on(struct channels *all) {
    struct presence_list *list, *next;
    struct mono now = mono_now();
    all->rolls_due = (struct mono){0};
    for (list = TAILQ_FIRST(&all->rolls); list; list = next) {
        next = TAILQ_NEXT(list, link);
        if (!TAILQ_EMPTY(&list->waiting) && !list->asking)
            ask_when_due(list);
        else if (!list->asking && mono_ms_between(list->used, now) >= KEEP_MS)
            drop(list);
        else if (!list->asking)
            schedule(all, KEEP_MS);
    }
}

void presence_lists_change(struct audience *audience) {
    struct presence_list *list;
    LIST_FOREACH(list, audience_rolls(audience), in_audience) {
        block_release(list->frame);
        list->frame = NULL;
    }
}

void presence_lists_dissolve(struct audience *audience) {
    struct presence_list *list;
    while ((list = LIST_FIRST(audience_rolls(audience)))) {
        LIST_REMOVE(list, in_audience);
        list->audience = NULL;
        if (!list->asking)
            drop(list);
    }
}

void presence_lists_end(struct channels *all) {
    struct presence_list *list, *next;
    for (list = TAILQ_FIRST(&all->rolls); list; list = next) {
        next = TAILQ_NEXT(list, link);
        drop(list);
    }
}
