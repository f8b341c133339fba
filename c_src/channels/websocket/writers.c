#include "channels/websocket/writers.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { WORTH_IT = 64 }; /* writes; waking a thread costs about as much as ten writes */

struct writers {
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake, done;
    struct write *writes; /* under lock; NULL: no write is left to take */
    size_t count;
    atomic_size_t next;   /* the index of the next write to take */
    bool is_writing, stopping; /* under lock */
};

static void write_one(struct write *write) {
    struct msghdr message = {.msg_iov = write->parts, .msg_iovlen = (size_t)write->count};
    write->written = sendmsg(write->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void take(struct writers *writers, struct write *writes, size_t count) {
    size_t at;
    while ((at = atomic_fetch_add_explicit(&writers->next, 1, memory_order_relaxed)) < count)
        write_one(&writes[at]);
}

static void *run_thread(void *arg) {
    struct writers *writers = arg;
    pthread_mutex_lock(&writers->lock);
    while (!writers->stopping) {
        struct write *writes = writers->writes;
        size_t count = writers->count;
        if (!writes) {
            pthread_cond_wait(&writers->wake, &writers->lock);
            continue;
        }
        writers->is_writing = true;
        pthread_mutex_unlock(&writers->lock);
        take(writers, writes, count);
        pthread_mutex_lock(&writers->lock);
        writers->is_writing = false;
        writers->writes = NULL;
        pthread_cond_signal(&writers->done);
    }
    pthread_mutex_unlock(&writers->lock);
    return NULL;
}

void writers_write(struct writers *writers, struct write *writes, size_t count) {
    if (!writers || count < WORTH_IT) {
        for (size_t i = 0; i < count; i++)
            write_one(&writes[i]);
        return;
    }
    pthread_mutex_lock(&writers->lock);
    writers->writes = writes;
    writers->count = count;
    atomic_store_explicit(&writers->next, 0, memory_order_relaxed);
    pthread_cond_signal(&writers->wake);
    pthread_mutex_unlock(&writers->lock);
    take(writers, writes, count);
    pthread_mutex_lock(&writers->lock);
    writers->writes = NULL;
    while (writers->is_writing)
        pthread_cond_wait(&writers->done, &writers->lock);
    pthread_mutex_unlock(&writers->lock);
}

/* ---- start and stop ---- */

/* The new thread blocks all signals, so that they keep going to the node's thread. */
static bool start(struct writers *writers) {
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = pthread_create(&writers->thread, NULL, run_thread, writers) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

struct writers *writers_new(void) {
    struct writers *writers = sysconf(_SC_NPROCESSORS_ONLN) > 1 ? calloc(1, sizeof *writers) : NULL;
    if (!writers)
        return NULL;
    pthread_mutex_init(&writers->lock, NULL);
    pthread_cond_init(&writers->wake, NULL);
    pthread_cond_init(&writers->done, NULL);
    if (start(writers))
        return writers;
    free(writers);
    return NULL;
}

void writers_free(struct writers *writers) {
    if (!writers)
        return;
    pthread_mutex_lock(&writers->lock);
    writers->stopping = true;
    pthread_cond_signal(&writers->wake);
    pthread_mutex_unlock(&writers->lock);
    pthread_join(writers->thread, NULL);
    pthread_mutex_destroy(&writers->lock);
    pthread_cond_destroy(&writers->wake);
    pthread_cond_destroy(&writers->done);
    free(writers);
}
