#include "dist/flow/pacer.h"

enum {
    LEFT_OVER = 128 * 1024,    /* so much may be unread when the next helping comes: the peer does not wait */
    SHORTEST_NS = 20 * 1000,  /* a timer costs more than it gains */
    LONGEST_NS = 1000 * 1000,
    TALK_NS = 600 * 1000,              /* between two small messages of a talk, at most */
    PAUSE_NS = 250 * 1000,             /* then its next call is late */
    TALK_LASTS_NS = 100 * 1000 * 1000, /* a message keeps the size of fragments that it has begun with */
};

static const double first_rate = 2, least_rate = 0.05, most_rate = 16; /* GB/s */

void pacer_init(struct pacer *pacer) {
    *pacer = (struct pacer){.rate = first_rate};
}

static void learn(struct pacer *pacer, size_t unread, int64_t elapsed) {
    if (elapsed <= 0 || pacer->unread <= unread)
        return;
    double seen = (double)(pacer->unread - unread) / (double)elapsed;
    if (unread > 0)
        pacer->rate += (seen - pacer->rate) / 2;
    else if (2 * seen > pacer->rate) /* it had read all, who knows when */
        pacer->rate = 2 * seen;
    if (pacer->rate < least_rate)
        pacer->rate = least_rate;
    if (pacer->rate > most_rate)
        pacer->rate = most_rate;
}

static void wait_until_read(struct pacer *pacer) {
    int64_t wait = pacer->unread > LEFT_OVER ? (int64_t)((double)(pacer->unread - LEFT_OVER) / pacer->rate) : 0;
    pacer->due.ns = pacer->looked.ns + (wait < SHORTEST_NS ? 0 : wait < LONGEST_NS ? wait : LONGEST_NS);
}

void pacer_hear(struct pacer *pacer, struct mono now) {
    if (now.ns - pacer->heard.ns < TALK_NS)
        pacer->talked = now;
    pacer->heard = pacer->due = now;
}

static bool has_talked(const struct pacer *pacer, int64_t within_ns) {
    return pacer->looked.ns - pacer->talked.ns < within_ns;
}

static void wait_for_next_call(struct pacer *pacer) {
    if (pacer->due.ns < pacer->talked.ns + PAUSE_NS)
        pacer->due.ns = pacer->talked.ns + PAUSE_NS;
}

size_t pacer_look(struct pacer *pacer, size_t unread, struct mono now) {
    learn(pacer, unread, now.ns - pacer->looked.ns);
    pacer->unread = unread;
    pacer->looked = now;
    wait_until_read(pacer);
    if (pacer_is_due(pacer, now))
        return has_talked(pacer, TALK_NS) ? PACER_TALK_HELPING : PACER_HELPING;
    wait_for_next_call(pacer);
    return 0;
}

void pacer_wrote(struct pacer *pacer, size_t size) {
    pacer->unread += size;
    wait_until_read(pacer);
    if (size > PACER_TALK_HELPING / 4)
        wait_for_next_call(pacer);
}

size_t pacer_piece(const struct pacer *pacer) {
    return has_talked(pacer, TALK_LASTS_NS) ? PACER_TALK_HELPING : PACER_HELPING;
}
