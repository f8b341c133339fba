#include "nif/idle.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/platform.h"
#include "nif/schedulers.h"

enum { IDLE_SECONDS = 1, BUSY_KEPT_BYTES = 32 << 20, IDLE_KEPT_BYTES = 128 << 10, TOKEN_BYTES = 64 << 10 };

/* glibc shrinks a thread's arena only when a block of 64 KiB or more is freed there. So each thread that
 * works leaves such a block. */
struct token {
    struct token *next;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_tokens;
    struct token *tokens;
    _Atomic uint64_t period; /* counts the busy periods */
    atomic_bool has_worked, is_ending;
} idle = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_tokens = PTHREAD_COND_INITIALIZER, .period = 1};

void idle_note_work(void) {
    static _Thread_local uint64_t period_of_token;
    if (!idle.has_worked)
        idle.has_worked = true;
    struct token *token = period_of_token == idle.period ? NULL : malloc(TOKEN_BYTES);
    if (!token)
        return;
    pthread_mutex_lock(&idle.lock);
    period_of_token = idle.period;
    token->next = idle.tokens;
    idle.tokens = token;
    pthread_mutex_unlock(&idle.lock);
    pthread_cond_signal(&idle.has_tokens);
}

/* The caller holds the lock. */
static void idle_pause(void) {
    struct timespec deadline = {0};
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += IDLE_SECONDS;
    while (!idle.is_ending && pthread_cond_timedwait(&idle.has_tokens, &idle.lock, &deadline) == 0)
        continue;
}

/* Waits for a busy period and for its end. Returns its tokens. */
static struct token *idle_await(void) {
    pthread_mutex_lock(&idle.lock);
    while (!idle.tokens && !idle.is_ending)
        pthread_cond_wait(&idle.has_tokens, &idle.lock);
    while (atomic_exchange(&idle.has_worked, false))
        idle_pause();
    struct token *tokens = idle.tokens;
    idle.tokens = NULL;
    idle.period++;
    pthread_mutex_unlock(&idle.lock);
    return tokens;
}

static void *idle_run(void *unused) {
    while (!idle.is_ending) {
        struct token *token = idle_await();
        platform_keep_memory(IDLE_KEPT_BYTES);
        while (token) {
            struct token *next = token->next;
            free(token);
            token = next;
        }
        platform_give_memory_back(IDLE_KEPT_BYTES);
        platform_keep_memory(BUSY_KEPT_BYTES);
    }
    return unused;
}

int idle_start(void) {
    idle.is_ending = false;
    platform_keep_memory(BUSY_KEPT_BYTES);
    return scheduler_start(idle_run, NULL);
}

void idle_end_thread(void) {
    pthread_mutex_lock(&idle.lock);
    idle.is_ending = true;
    pthread_mutex_unlock(&idle.lock);
    pthread_cond_signal(&idle.has_tokens);
}
