/*
 * Sends the presence list of a topic to browsers, for `new Presence(channel)' of phoenix.js. A `roll' is one tracker's list for one topic, with the channels
 * that wait for it. An `audience' is the topic's subscribers.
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

struct roll {
    TAILQ_ENTRY(roll) link; /* in all->rolls */
    LIST_ENTRY(roll) in_audience;
    struct channels *all;
    struct audience *audience; /* NULL: the topic has no subscribers left */
    struct channel_list waiting;
    struct block *frame; /* the encoded list; NULL once the presences have changed */
    struct mono begun, next, used; /* next: the earliest time to ask again */
    bool asking;
    struct hm_text topic; /* stored after the tracker's name */
    char tracker[];
};

static struct roll *find(struct audience *audience, struct hm_text tracker) {
    struct roll *roll;
    LIST_FOREACH(roll, audience_rolls(audience), in_audience)
        if (strlen(roll->tracker) == tracker.size && memcmp(roll->tracker, tracker.at, tracker.size) == 0)
            return roll;
    return NULL;
}

static struct roll *add(struct channel *channel, struct hm_text tracker) {
    struct roll *roll = calloc(1, sizeof *roll + tracker.size + 1 + channel->topic.size);
    if (!roll)
        return NULL;
    char *topic = roll->tracker + tracker.size + 1;
    memcpy(roll->tracker, tracker.at, tracker.size);
    memcpy(topic, channel->topic.at, channel->topic.size);
    roll->topic = (struct hm_text){topic, channel->topic.size};
    roll->all = channel->all;
    roll->audience = channel->audience;
    TAILQ_INIT(&roll->waiting);
    LIST_INSERT_HEAD(audience_rolls(roll->audience), roll, in_audience);
    TAILQ_INSERT_TAIL(&roll->all->rolls, roll, link);
    return roll;
}

static void drop(struct roll *roll) {
    struct channel *channel;
    while ((channel = TAILQ_FIRST(&roll->waiting)))
        roll_forget(channel);
    if (roll->audience)
        LIST_REMOVE(roll, in_audience);
    TAILQ_REMOVE(&roll->all->rolls, roll, link);
    block_release(roll->frame);
    free(roll);
}

void roll_forget(struct channel *channel) {
    if (channel->roll)
        TAILQ_REMOVE(&channel->roll->waiting, channel, in_roll);
    channel->roll = NULL;
}

/* ---- time ---- */

/* Schedules rolls_go_on for that time or earlier. */
static void schedule(struct channels *all, int64_t ms) {
    struct mono then = mono_after_ms(mono_now(), ms);
    unsigned char room[HM_ATOM_ROOM];
    if (all->rolls_due.ns && all->rolls_due.ns <= then.ns)
        return;
    if (hm_send_after(all->self, ms > 0 ? ms : 1, hm_atom_in(room, "rolls"), NULL) == 0)
        all->rolls_due = then;
}

/* ---- the list ---- */

static void complain(const struct roll *roll, const char *why) {
    hm_log(roll->all->self, HM_LOG_WARN, "channels.presence", "browsers get no presence list for %s: %s",
           log_escape(bytes_of(roll->topic.at, roll->topic.size)).text, why);
}

/* Errors that are worth a retry. */
static bool is_transient(int error) {
    return error == HM_ETIMEOUT || error == HM_ENOMEM || error == HM_ELIMIT || error == HM_EEXIT;
}

/* Removing the last subscriber frees the audience and its roll, so the waiting channels are first moved to a local list. */
static void fail(struct roll *roll, int error) {
    struct channel_list waiting = TAILQ_HEAD_INITIALIZER(waiting);
    struct channel *channel;
    complain(roll, error == HM_EBADTERM ? "the answer is not a map" : hm_strerror(error));
    TAILQ_CONCAT(&waiting, &roll->waiting, in_roll);
    TAILQ_FOREACH(channel, &waiting, in_roll)
        channel->roll = NULL;
    while ((channel = TAILQ_FIRST(&waiting))) {
        TAILQ_REMOVE(&waiting, channel, in_roll);
        if (is_transient(error))
            channel_join_again(channel, "no_presence");
    }
}

/* Every browser gets the same bytes, without a join_ref, like a broadcast. The list includes the held-back changes, so they are not sent after it. */
static void send_list(struct roll *roll) {
    struct channel *channel;
    roll->used = mono_now();
    audience_tell_held(roll->audience);
    while ((channel = TAILQ_FIRST(&roll->waiting))) {
        roll_forget(channel);
        websocket_send(channel->socket, roll->frame);
        websocket_hurry(channel->socket);
    }
}

static enum hm_verdict on_list(hm_process *self, void *arg, int error, hm_term presences) {
    struct roll *roll = arg;
    struct channel_message message = {.topic = roll->topic, .event = hm_text_of("presence_state"), .payload = presences};
    (void)self;
    roll->asking = false;
    if (!roll->audience) {
        drop(roll);
        return HM_CONTINUE;
    }
    if (!error && hm_term_type(presences) != HM_TYPE_MAP)
        error = HM_EBADTERM;
    if (!error && !(roll->frame = message_frame(roll->all, &message, NULL)))
        error = HM_ENOENT; /* message_frame has logged the reason */
    int64_t pause = PAUSE * mono_ms_between(roll->begun, mono_now());
    roll->next = mono_after_ms(mono_now(), pause < PAUSE_MAX_MS ? pause : PAUSE_MAX_MS);
    schedule(roll->all, KEEP_MS);
    if (error)
        fail(roll, error);
    else
        send_list(roll);
    return HM_CONTINUE;
}

/* Asks the local replica, so the list is consistent with the presence_diffs that follow. */
static void ask(struct roll *roll) {
    hm_build *build = roll->all->made;
    hm_build_reset(build);
    hm_put_format(build, "{presences, ~b}", roll->topic.at, roll->topic.size);
    roll->begun = mono_now();
    roll->asking = !hm_build_error(build) && hm_call(roll->all->self, hm_to_name(roll->tracker, NULL), hm_build_term(build), ASK_MS, on_list, roll) == 0;
    if (!roll->asking) /* out of memory */
        roll->next = mono_after_ms(roll->begun, PAUSE_MAX_MS);
}

/* ---- channels that want the list ---- */

static void ask_when_due(struct roll *roll) {
    int64_t wait = mono_ms_between(mono_now(), roll->next);
    if (wait <= 0)
        ask(roll);
    if (!roll->asking)
        schedule(roll->all, mono_ms_between(mono_now(), roll->next));
}

void roll_want(struct channel *channel, struct hm_text tracker) {
    struct channels *all = channel->all;
    if (!all->self || !channel->audience)
        return;
    roll_forget(channel); /* phoenix.js has one list for a channel, so the last request wins */
    struct roll *roll = find(channel->audience, tracker);
    if (!roll && !(roll = add(channel, tracker))) {
        channel_join_again(channel, "no_presence");
        return;
    }
    channel->roll = roll;
    TAILQ_INSERT_TAIL(&roll->waiting, channel, in_roll);
    if (roll->frame)
        send_list(roll);
    else if (!roll->asking && TAILQ_FIRST(&roll->waiting) == channel)
        ask_when_due(roll);
}

void rolls_go_on(struct channels *all) {
    struct roll *roll, *next;
    struct mono now = mono_now();
    all->rolls_due = (struct mono){0};
    for (roll = TAILQ_FIRST(&all->rolls); roll; roll = next) {
        next = TAILQ_NEXT(roll, link);
        if (!TAILQ_EMPTY(&roll->waiting) && !roll->asking)
            ask_when_due(roll);
        else if (!roll->asking && mono_ms_between(roll->used, now) >= KEEP_MS)
            drop(roll);
        else if (!roll->asking)
            schedule(all, KEEP_MS);
    }
}

void rolls_change(struct audience *audience) {
    struct roll *roll;
    LIST_FOREACH(roll, audience_rolls(audience), in_audience) {
        block_release(roll->frame);
        roll->frame = NULL;
    }
}

void rolls_dissolve(struct audience *audience) {
    struct roll *roll;
    while ((roll = LIST_FIRST(audience_rolls(audience)))) {
        LIST_REMOVE(roll, in_audience);
        roll->audience = NULL;
        if (!roll->asking)
            drop(roll);
    }
}

void rolls_end(struct channels *all) {
    struct roll *roll, *next;
    for (roll = TAILQ_FIRST(&all->rolls); roll; roll = next) {
        next = TAILQ_NEXT(roll, link);
        drop(roll);
    }
}
