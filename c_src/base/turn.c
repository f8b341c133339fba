/*
 * libevent 2.1 has no hook before polling (evwatch came with 2.2). An event that is activated inside a callback runs
 * behind those that are active already and before the next poll: that is the end of the round. Mostly there are no others, since a node
 * with one caller has one socket to read: then the end of that callback is the end of the round. Left-over work must use neither way, or
 * sockets would starve: a timer of 0 ms comes after the next poll. Nor do priorities help: libevent serves only the highest one that has work, and
 * busy sockets would starve the turn.
 */
#include "base/turn.h"

#include <event2/event.h>
#include <stdlib.h>

#include "base/pace.h"

TAILQ_HEAD(task_queue, turn_task);

struct turn {
    struct event_base *base;
    struct event *end_of_round; /* made active by hand */
    struct event *next_round;   /* a timer of 0 ms */
    struct task_queue stages[TURN_STAGES];
    unsigned run_budget;
    bool armed, running, entered;
};

static bool has_work(const struct turn *turn) {
    for (int i = 0; i < TURN_STAGES; i++)
        if (!TAILQ_EMPTY(&turn->stages[i]))
            return true;
    return false;
}

static struct turn_task *take(struct turn *turn, enum turn_stage stage) {
    struct turn_task *task = TAILQ_FIRST(&turn->stages[stage]);
    if (task) {
        TAILQ_REMOVE(&turn->stages[stage], task, link);
        task->queued = false;
    }
    return task;
}

/* Tasks differ a thousandfold in what they take, so their number alone bounds nothing. */
static void run_for_a_slice(struct turn *turn, enum turn_stage stage) {
    struct turn_task *task = take(turn, stage);
    if (!task)
        return;
    task->run(task);
    if (TAILQ_EMPTY(&turn->stages[stage]))
        return; /* a turn of one task, as a lone call is, needs no clock */
    struct pace pace = pace_begin();
    uint32_t left = pace.next;
    for (unsigned n = 1; n < turn->run_budget && (task = take(turn, stage)); n++) {
        task->run(task);
        if (--left == 0) {
            if (pace_look(&pace))
                break;
            left = pace.next;
        }
    }
}

static void run_all(struct turn *turn, enum turn_stage stage) {
    struct turn_task *task;
    while ((task = take(turn, stage)))
        task->run(task);
}

static void run_turn(evutil_socket_t fd, short what, void *arg) {
    (void)fd;
    (void)what;
    struct turn *turn = arg;
    turn->armed = false;
    turn->running = true;
    run_for_a_slice(turn, TURN_RUN);
    run_all(turn, TURN_FLUSH);
    if (!TAILQ_EMPTY(&turn->stages[TURN_GO_ON])) {
        run_for_a_slice(turn, TURN_GO_ON);
        run_all(turn, TURN_FLUSH);
    }
    /* A flush may fail and close, a reap may queue no more than its like: both stages are finite. */
    run_all(turn, TURN_REAP);
    turn->running = false;
    if (has_work(turn)) {
        static const struct timeval now = {0, 0};
        turn->armed = true;
        event_add(turn->next_round, &now);
    }
}

struct turn *turn_new(struct event_base *base, unsigned run_budget) {
    struct turn *turn = calloc(1, sizeof *turn);
    if (!turn)
        return NULL;
    for (int i = 0; i < TURN_STAGES; i++)
        TAILQ_INIT(&turn->stages[i]);
    turn->base = base;
    turn->run_budget = run_budget;
    turn->end_of_round = event_new(base, -1, 0, run_turn, turn);
    turn->next_round = event_new(base, -1, 0, run_turn, turn);
    if (!turn->end_of_round || !turn->next_round) {
        turn_free(turn);
        return NULL;
    }
    return turn;
}

void turn_free(struct turn *turn) {
    if (!turn)
        return;
    struct turn_task *task;
    turn->running = true; /* nothing is armed any more */
    while (has_work(turn))
        for (int stage = TURN_RUN; stage <= TURN_REAP; stage++)
            while ((task = take(turn, (enum turn_stage)stage)))
                task->run(task);
    if (turn->end_of_round)
        event_free(turn->end_of_round);
    if (turn->next_round)
        event_free(turn->next_round);
    free(turn);
}

static void arm(struct turn *turn) {
    turn->armed = true;
    event_active(turn->end_of_round, EV_TIMEOUT, 0);
}

void turn_add(struct turn *turn, enum turn_stage stage, struct turn_task *task) {
    if (task->queued)
        return;
    task->queued = true;
    task->stage = (unsigned char)stage;
    TAILQ_INSERT_TAIL(&turn->stages[stage], task, link);
    if (!turn->armed && !turn->running && !turn->entered)
        arm(turn);
}

void turn_enter(struct turn *turn) {
    turn->entered = true;
}

void turn_leave(struct turn *turn) {
    turn->entered = false;
    if (turn->armed || !has_work(turn))
        return;
    if (event_base_get_num_events(turn->base, EVENT_BASE_COUNT_ACTIVE) == 0)
        run_turn(-1, 0, turn);
    else
        arm(turn);
}

bool turn_run_once(struct turn *turn) {
    run_turn(-1, 0, turn);
    return has_work(turn);
}

bool turn_is_idle(const struct turn *turn) {
    return !turn->armed && !has_work(turn);
}

void turn_remove(struct turn *turn, struct turn_task *task) {
    if (!task->queued)
        return;
    TAILQ_REMOVE(&turn->stages[task->stage], task, link);
    task->queued = false;
}
