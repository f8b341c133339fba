#include "dist/lookup/dns_libc.h"

#include <event2/event.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/platform.h"

/* One call of getaddrinfo. Its holders are the list of look-ups, its thread, and each query. The last one frees it. */
struct lookup {
    pthread_mutex_t lock; /* for the next four fields */
    unsigned holders;
    const struct platform_wake *wake; /* NULL: the loop no longer listens */
    bool has_returned;
    struct addrinfo *found;

    TAILQ_ENTRY(lookup) next;
    LIST_HEAD(, dns_libc_ask) asks;
    enum { LOOKUP_QUEUED, LOOKUP_RUNNING, LOOKUP_OVER } state;
    int family;
    char host[];
};

struct dns_libc {
    struct event_base *base;
    struct platform_wake wake;
    TAILQ_HEAD(, lookup) lookups; /* queued or running, the oldest first */
    unsigned threads;
};

struct dns_libc_ask {
    LIST_ENTRY(dns_libc_ask) next;
    struct dns_libc *libc;
    struct lookup *lookup;
    struct event *answered;
    dns_libc_done *done;
    void *arg;
};

/* ---- any thread ---- */

static void lookup_hold(struct lookup *lookup) {
    pthread_mutex_lock(&lookup->lock);
    lookup->holders++;
    pthread_mutex_unlock(&lookup->lock);
}

static void lookup_release(struct lookup *lookup) {
    pthread_mutex_lock(&lookup->lock);
    bool is_last = --lookup->holders == 0;
    pthread_mutex_unlock(&lookup->lock);
    if (!is_last)
        return;
    if (lookup->found)
        freeaddrinfo(lookup->found);
    pthread_mutex_destroy(&lookup->lock);
    free(lookup);
}

static void *lookup_run(void *arg) {
    struct lookup *lookup = arg;
    struct addrinfo hints = {.ai_family = lookup->family, .ai_socktype = SOCK_STREAM}, *found = NULL;
    int error = getaddrinfo(lookup->host, NULL, &hints, &found);
    pthread_mutex_lock(&lookup->lock);
    lookup->found = error ? NULL : found;
    lookup->has_returned = true;
    if (lookup->wake)
        platform_wake(lookup->wake);
    pthread_mutex_unlock(&lookup->lock);
    lookup_release(lookup);
    return NULL;
}

/* ---- look-ups, in the loop ---- */

/* The thread blocks all signals, so that they keep going to the loop's thread. */
static bool lookup_start(struct dns_libc *libc, struct lookup *lookup) {
    sigset_t all, before;
    pthread_t thread;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_mutex_lock(&lookup->lock);
    bool is_started = pthread_create(&thread, NULL, lookup_run, lookup) == 0;
    lookup->holders += is_started;
    pthread_mutex_unlock(&lookup->lock);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!is_started)
        return false;
    pthread_detach(thread);
    lookup->state = LOOKUP_RUNNING;
    libc->threads++;
    return true;
}

/* Removes the look-up from the list, and schedules the callbacks of its queries. */
static void lookup_end(struct dns_libc *libc, struct lookup *lookup) {
    struct dns_libc_ask *ask;
    pthread_mutex_lock(&lookup->lock);
    lookup->wake = NULL;
    pthread_mutex_unlock(&lookup->lock);
    libc->threads -= lookup->state == LOOKUP_RUNNING;
    lookup->state = LOOKUP_OVER;
    TAILQ_REMOVE(&libc->lookups, lookup, next);
    LIST_FOREACH(ask, &lookup->asks, next)
        event_active(ask->answered, EV_TIMEOUT, 0);
    lookup_release(lookup);
}

static bool lookup_has_returned(struct lookup *lookup) {
    pthread_mutex_lock(&lookup->lock);
    bool has_returned = lookup->has_returned;
    pthread_mutex_unlock(&lookup->lock);
    return has_returned;
}

/* If no thread can be started, a look-up waits for a running thread to finish. If none is running, the look-up fails. */
static void lookups_start_queued(struct dns_libc *libc) {
    for (struct lookup *lookup = TAILQ_FIRST(&libc->lookups), *later; lookup && libc->threads < DNS_LIBC_THREADS; lookup = later) {
        later = TAILQ_NEXT(lookup, next);
        if (lookup->state != LOOKUP_QUEUED || lookup_start(libc, lookup))
            continue;
        if (libc->threads)
            return;
        lookup_end(libc, lookup);
    }
}

static void lookups_on_wake(evutil_socket_t fd, short what, void *arg) {
    struct dns_libc *libc = arg;
    (void)fd;
    (void)what;
    platform_wake_taken(&libc->wake);
    for (struct lookup *lookup = TAILQ_FIRST(&libc->lookups), *later; lookup; lookup = later) {
        later = TAILQ_NEXT(lookup, next);
        if (lookup_has_returned(lookup))
            lookup_end(libc, lookup);
    }
    lookups_start_queued(libc);
}

static struct lookup *lookup_for(struct dns_libc *libc, const char *host, int family) {
    struct lookup *lookup;
    size_t size = strlen(host) + 1;
    TAILQ_FOREACH(lookup, &libc->lookups, next)
        if (lookup->family == family && strcmp(lookup->host, host) == 0)
            return lookup;
    lookup = calloc(1, sizeof *lookup + size);
    if (!lookup || pthread_mutex_init(&lookup->lock, NULL) != 0) {
        free(lookup);
        return NULL;
    }
    lookup->holders = 1;
    lookup->wake = &libc->wake;
    lookup->family = family;
    memcpy(lookup->host, host, size);
    TAILQ_INSERT_TAIL(&libc->lookups, lookup, next);
    return lookup;
}

struct dns_libc *dns_libc_new(struct event_base *base) {
    struct dns_libc *libc = calloc(1, sizeof *libc);
    if (!libc || !platform_wake_open(&libc->wake, base, lookups_on_wake, libc)) {
        free(libc);
        return NULL;
    }
    libc->base = base;
    TAILQ_INIT(&libc->lookups);
    return libc;
}

void dns_libc_free(struct dns_libc *libc) {
    if (!libc)
        return;
    for (struct lookup *lookup = TAILQ_FIRST(&libc->lookups), *later; lookup; lookup = later) {
        later = TAILQ_NEXT(lookup, next);
        lookup_end(libc, lookup);
    }
    platform_wake_close(&libc->wake);
    free(libc);
}

/* ---- queries ---- */

/* The caller takes over the query's hold on its look-up. */
static struct lookup *ask_free(struct dns_libc_ask *ask) {
    struct lookup *lookup = ask->lookup;
    LIST_REMOVE(ask, next);
    event_free(ask->answered);
    free(ask);
    return lookup;
}

static void ask_on_answer(evutil_socket_t fd, short what, void *arg) {
    const struct dns_libc_ask ask = *(struct dns_libc_ask *)arg;
    struct lookup *lookup = ask_free(arg);
    (void)fd;
    (void)what;
    ask.done(ask.arg, lookup->found);
    lookup_release(lookup);
}

struct dns_libc_ask *dns_libc_ask_open(struct dns_libc *libc, const char *host, int family, dns_libc_done *done, void *arg) {
    struct dns_libc_ask *ask = malloc(sizeof *ask);
    struct event *answered = ask ? evtimer_new(libc->base, ask_on_answer, ask) : NULL;
    struct lookup *lookup = answered ? lookup_for(libc, host, family) : NULL;
    if (!lookup) {
        if (answered)
            event_free(answered);
        free(ask);
        return NULL;
    }
    *ask = (struct dns_libc_ask){.libc = libc, .lookup = lookup, .answered = answered, .done = done, .arg = arg};
    lookup_hold(lookup);
    LIST_INSERT_HEAD(&lookup->asks, ask, next);
    lookups_start_queued(libc);
    return ask;
}

void dns_libc_ask_cancel(struct dns_libc_ask *ask) {
    if (!ask)
        return;
    struct dns_libc *libc = ask->libc;
    struct lookup *lookup = ask_free(ask);
    if (lookup->state == LOOKUP_QUEUED && LIST_EMPTY(&lookup->asks)) {
        TAILQ_REMOVE(&libc->lookups, lookup, next);
        lookup->holders--; /* it has no thread yet */
    }
    lookup_release(lookup);
}
