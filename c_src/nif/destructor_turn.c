#include "nif/destructor_turn.h"

#include <pthread.h>
#include <stdbool.h>

enum { WAIT_SECONDS = 1 };

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_ended;
    uint64_t latest;
    bool is_running; /* the latest turn */
} turns = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_ended = PTHREAD_COND_INITIALIZER};

struct timespec destructor_turn_deadline(void) {
    struct timespec deadline = {0};
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += WAIT_SECONDS;
    return deadline;
}

uint64_t destructor_turn_begin(struct timespec deadline) {
    pthread_mutex_lock(&turns.lock);
    while (turns.is_running && pthread_cond_timedwait(&turns.has_ended, &turns.lock, &deadline) == 0)
        continue;
    turns.is_running = true;
    uint64_t turn = ++turns.latest;
    pthread_mutex_unlock(&turns.lock);
    return turn;
}

void destructor_turn_end(uint64_t turn) {
    pthread_mutex_lock(&turns.lock);
    if (turn == turns.latest) {
        turns.is_running = false;
        pthread_cond_signal(&turns.has_ended);
    }
    pthread_mutex_unlock(&turns.lock);
}
