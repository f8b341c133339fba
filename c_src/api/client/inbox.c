/* The messages that wait for hm_client_receive. A full inbox drops new messages, and remembers where they are missing. */
#include <stdlib.h>
#include <string.h>

#include "api/client/private.h"
#include "dist/wire/left_out.h"

struct letter {
    STAILQ_ENTRY(letter) link;
    hm_term message;
    struct gap gap; /* after this message */
    bool is_outcome;
    char why[]; /* the text of hm_client_why for a failed call, or empty */
};

void inbox_init(struct inbox *inbox, size_t max_count, size_t max_bytes) {
    *inbox = (struct inbox){.max_count = max_count, .max_bytes = max_bytes};
    STAILQ_INIT(&inbox->letters);
    platform_condition_init(&inbox->changed);
}

static hm_term inbox_take(struct inbox *inbox) {
    struct letter *letter = STAILQ_FIRST(&inbox->letters);
    hm_term message = letter->message;
    STAILQ_REMOVE_HEAD(&inbox->letters, link);
    inbox->count--;
    inbox->bytes -= message.size;
    inbox->gap = letter->gap;
    free(letter);
    return message;
}

void inbox_fini(struct inbox *inbox) {
    while (inbox->count)
        hm_term_free(inbox_take(inbox));
    pthread_cond_destroy(&inbox->changed);
}

struct letter *letter_new(hm_term message, const char *why) {
    size_t why_bytes = strlen(why) + 1;
    struct letter *letter = calloc(1, sizeof *letter + why_bytes);
    if (!letter || hm_term_copy(message, &letter->message) != HM_OK) {
        free(letter);
        return NULL;
    }
    memcpy(letter->why, why, why_bytes);
    return letter;
}

void letter_free(struct letter *letter) {
    if (letter)
        hm_term_free(letter->message);
    free(letter);
}

static bool inbox_append(struct inbox *inbox, struct letter *letter) {
    if (!letter)
        return false;
    STAILQ_INSERT_TAIL(&inbox->letters, letter, link);
    inbox->newest = letter;
    inbox->count++;
    inbox->bytes += letter->message.size;
    return true;
}

void inbox_put_outcome(hm_client *client, struct letter *letter) {
    letter->is_outcome = true;
    inbox_append(&client->inbox, letter);
    descriptor_update(client);
    pthread_cond_broadcast(&client->inbox.changed);
}

static struct gap *inbox_last_gap(struct inbox *inbox) {
    return inbox->count ? &inbox->newest->gap : &inbox->gap;
}

/* dist/wire/left_out.h also replaces the second element of a pair that looks like an answer. */
static bool inbox_is_placeholder(hm_term message) {
    hm_term parts[2];
    return hm_is_atom(hm_tuple_elements(message, 2, parts) ? parts[1] : message, LEFT_OUT);
}

/* A full inbox still takes a 'DOWN', because each monitor has only one. `receiver` is set for messages that somebody has sent. */
static bool inbox_has_room(const hm_client *client, hm_term message) {
    const struct inbox *inbox = &client->inbox;
    if (inbox->count < inbox->max_count && inbox->bytes + message.size <= inbox->max_bytes)
        return true;
    return client->node->receiver != client->process && hm_match(message, "{'DOWN', _, process, _, _}");
}

void inbox_put(hm_client *client, hm_term message) {
    struct inbox *inbox = &client->inbox;
    hm_process *process = client->process;
    uint64_t dropped = 0;
    if (!process->mailbox.count) { /* a burst can overflow the process's own mailbox first */
        dropped = process->drops;
        process->drops = 0;
    }
    bool is_placeholder = inbox_is_placeholder(message);
    pthread_mutex_lock(&client->lock);
    bool is_full = !is_placeholder && !(inbox_has_room(client, message) && inbox_append(inbox, letter_new(message, "")));
    struct gap *gap = inbox_last_gap(inbox);
    bool is_new_gap = is_full && !gap->dropped;
    gap->dropped += dropped + (is_full || is_placeholder);
    client->node->counters.mailbox_drops += is_full;
    descriptor_update(client);
    pthread_mutex_unlock(&client->lock);
    pthread_cond_broadcast(&inbox->changed);
    if (is_new_gap)
        log_warn(&client->node->log, "process.mailbox_full", "the mailbox of a client is full: new messages are dropped until it calls hm_client_receive");
}

void inbox_note_lost_peer(hm_client *client) {
    struct inbox *inbox = &client->inbox;
    pthread_mutex_lock(&client->lock);
    inbox_last_gap(inbox)->has_lost_peer = true;
    descriptor_update(client);
    pthread_mutex_unlock(&client->lock);
    pthread_cond_broadcast(&inbox->changed);
}

static bool letter_is_down(const struct letter *letter, hm_term ref) {
    hm_term found;
    return hm_match(letter->message, "{'DOWN', ~r, process, _, _}", &found) && hm_term_equal(found, ref);
}

static bool letter_is_outcome(const struct letter *letter, hm_term ref) {
    hm_term parts[2];
    return letter->is_outcome && hm_tuple_elements(letter->message, 2, parts) && hm_term_equal(parts[0], ref);
}

/* What happened after the letter now counts as having happened after the one before it. */
static void inbox_remove(struct inbox *inbox, struct letter *letter, struct letter *before) {
    struct gap *gap = before ? &before->gap : &inbox->gap;
    gap->dropped += letter->gap.dropped;
    gap->has_lost_peer |= letter->gap.has_lost_peer;
    STAILQ_REMOVE(&inbox->letters, letter, letter, link);
    if (inbox->newest == letter)
        inbox->newest = before;
    inbox->count--;
    inbox->bytes -= letter->message.size;
    letter_free(letter);
}

static void inbox_flush(hm_client *client, bool (*matches)(const struct letter *letter, hm_term ref), hm_term ref) {
    struct letter *before = NULL, *letter = STAILQ_FIRST(&client->inbox.letters);
    while (letter && !matches(letter, ref)) {
        before = letter;
        letter = STAILQ_NEXT(letter, link);
    }
    if (letter)
        inbox_remove(&client->inbox, letter, before);
    descriptor_update(client);
}

void inbox_flush_down(hm_client *client, hm_term ref) {
    pthread_mutex_lock(&client->lock);
    inbox_flush(client, letter_is_down, ref);
    pthread_mutex_unlock(&client->lock);
}

void inbox_flush_outcome(hm_client *client, hm_term ref) {
    inbox_flush(client, letter_is_outcome, ref);
}

bool inbox_is_ready(const hm_client *client) {
    const struct inbox *inbox = &client->inbox;
    return client->closed_because || inbox->count || inbox->gap.dropped || inbox->gap.has_lost_peer;
}

static int inbox_await(hm_client *client, int64_t timeout_ms, hm_term *message) {
    struct inbox *inbox = &client->inbox;
    struct mono deadline = client_deadline(timeout_ms);
    bool is_in_time = timeout_ms != 0;
    while (is_in_time && !inbox_is_ready(client))
        is_in_time = client_wait(client, &inbox->changed, deadline);
    if (client->closed_because)
        return client_fail(HM_ESTATE, "%s", client->closed_because);
    if (inbox->gap.dropped) {
        unsigned long long dropped = inbox->gap.dropped;
        inbox->gap.dropped = 0;
        return client_fail(HM_ELIMIT, "%llu %s dropped: the mailbox was full, or a message was too large or too deep", dropped,
                           dropped == 1 ? "message was" : "messages were");
    }
    if (inbox->gap.has_lost_peer) {
        inbox->gap.has_lost_peer = false;
        return client_explain_clash(client, client_fail(HM_ENOCONNECTION, "the connection to %s was lost", client->peer_text));
    }
    if (inbox->count) {
        const char *why = STAILQ_FIRST(&inbox->letters)->why;
        if (*why)
            (void)client_fail(HM_OK, "%s", why);
        *message = inbox_take(inbox);
        return HM_OK;
    }
    return client_fail(HM_ETIMEOUT, "no message within %lld ms", (long long)timeout_ms);
}

int hm_client_receive(hm_client *client, int64_t timeout_ms, hm_term *answer) {
    hm_term message = {0};
    if (answer)
        *answer = message;
    int error = caller_enter(client);
    if (error)
        return error;
    pthread_mutex_lock(&client->lock);
    error = client_check_caller(client);
    if (!error)
        error = inbox_await(client, timeout_ms, &message);
    descriptor_update(client);
    pthread_mutex_unlock(&client->lock);
    if (answer)
        *answer = message;
    else
        hm_term_free(message);
    caller_leave(client);
    return error;
}
