#include "nif/cleanup.h"

#include <pthread.h>
#include <stddef.h>
#include <time.h>

/* A destructor may block until a later call releases a lock, so the wait has a limit. */
enum { WAIT_SECONDS = 1 };

static struct {
    pthread_mutex_t lock;
    pthread_cond_t are_done, are_all_done;
    uint64_t round; /* a new round begins when a wait has timed out */
    size_t pending; /* cleanups of this round */
    size_t total;   /* cleanups of all rounds */
} cleanups = {.lock = PTHREAD_MUTEX_INITIALIZER, .are_done = PTHREAD_COND_INITIALIZER,
              .are_all_done = PTHREAD_COND_INITIALIZER};

uint64_t cleanup_begin(void) {
    pthread_mutex_lock(&cleanups.lock);
    uint64_t round = cleanups.round;
    cleanups.pending++;
    cleanups.total++;
    pthread_mutex_unlock(&cleanups.lock);
    return round;
}

void cleanup_end(uint64_t round) {
    pthread_mutex_lock(&cleanups.lock);
    if (round == cleanups.round && --cleanups.pending == 0)
        pthread_cond_signal(&cleanups.are_done);
    if (--cleanups.total == 0)
        pthread_cond_signal(&cleanups.are_all_done);
    pthread_mutex_unlock(&cleanups.lock);
}

void cleanup_await(void) {
    pthread_mutex_lock(&cleanups.lock);
    if (cleanups.pending) {
        struct timespec deadline = {0};
        clock_gettime(CLOCK_REALTIME, &deadline);
        deadline.tv_sec += WAIT_SECONDS;
        while (cleanups.pending && pthread_cond_timedwait(&cleanups.are_done, &cleanups.lock, &deadline) == 0)
            continue;
        cleanups.round += cleanups.pending > 0;
        cleanups.pending = 0;
    }
    pthread_mutex_unlock(&cleanups.lock);
}

void cleanup_await_all(void) {
    pthread_mutex_lock(&cleanups.lock);
    while (cleanups.total)
        pthread_cond_wait(&cleanups.are_all_done, &cleanups.lock);
    pthread_mutex_unlock(&cleanups.lock);
}
