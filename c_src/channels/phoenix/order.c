/*
 * A broadcast comes to `channels' by way of others: the worker of a Phoenix.PubSub, and its server; or `pubsub'. An answer of the server that made it comes
 * straight to the channel's process. When that answer ends the channel, its browser would never hear the broadcast; so the end waits until those others have
 * answered a question that stands behind the broadcast in their mailboxes.
 *
 * Pushes and replies don't wait: then they would be overtaken by broadcasts that were made after them.
 */
#include "channels/private.h"

enum { ASK_MS = 1000 };

static void go_on(struct channels *all);

static enum hm_verdict on_answer(hm_process *self, void *arg, int error, hm_term answer) {
    struct channels *all = arg;
    (void)self, (void)error, (void)answer; /* who is not there has nothing waiting */
    all->order.open--;
    go_on(all);
    return HM_CONTINUE;
}

/* What every server answers, whatever it is, and in its turn. Who cannot be asked is not waited for. */
static void ask(struct channels *all, const char *name) {
    hm_build *build = all->made;
    hm_build_reset(build);
    hm_put_format(build, "{debug, {statistics, get}}");
    all->order.open += hm_system_call(all->self, hm_to_name(name, NULL), hm_build_term(build), ASK_MS, on_answer, all) == 0;
}

static void ask_workers(struct channels *all) {
    for (size_t i = 0; i < all->options.pubsub_count; i++)
        for (unsigned worker = 0; worker < all->options.pubsubs[i].workers; worker++)
            ask(all, all->options.pubsubs[i].pool[worker].group);
}

static void ask_servers(struct channels *all) {
    ask(all, "pubsub");
    for (size_t i = 0; i < all->options.pubsub_count; i++)
        ask(all, all->options.pubsubs[i].name);
}

static void begin(struct channels *all) {
    all->order.begun++;
    all->order.stage = ORDER_WORKERS;
    ask_workers(all);
}

static void end_channels(struct channels *all) {
    struct channel *channel = TAILQ_FIRST(&all->order.channels), *next;
    for (; channel; channel = next) {
        next = TAILQ_NEXT(channel, in_order);
        if (channel->round > all->order.begun)
            continue;
        order_forget(channel);
        channel_stop(channel);
    }
}

static void go_on(struct channels *all) {
    while (all->order.open == 0 && all->order.stage != ORDER_IDLE) {
        if (all->order.stage == ORDER_WORKERS) {
            all->order.stage = ORDER_SERVERS;
            ask_servers(all);
            continue;
        }
        all->order.stage = ORDER_IDLE;
        end_channels(all);
        if (!TAILQ_EMPTY(&all->order.channels)) /* for what came meanwhile */
            begin(all);
    }
}

void order_reset(struct channels *all) {
    all->order.stage = ORDER_IDLE;
    all->order.open = 0;
}

void order_wait(struct channel *channel) {
    struct channels *all = channel->all;
    channel->round = all->order.begun + 1;
    TAILQ_INSERT_TAIL(&all->order.channels, channel, in_order);
    if (all->order.stage != ORDER_IDLE)
        return;
    begin(all);
    go_on(all);
}

void order_forget(struct channel *channel) {
    if (channel->round)
        TAILQ_REMOVE(&channel->all->order.channels, channel, in_order);
    channel->round = 0;
}
