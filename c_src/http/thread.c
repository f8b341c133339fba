#include "http/thread.h"

#include <errno.h>
#include <event2/event.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alarms.h"
#include "base/side_thread.h"
#include "net/tls.h"

enum { SUBSTITUTE_MS = 500 };

/* A question on its way to the node's thread, or an answer on its way back. */
struct parcel {
    TAILQ_ENTRY(parcel) link;
    enum http_route route;
    int error;
    struct block *body;
    char search[];
};
TAILQ_HEAD(parcels, parcel);

struct http_thread {
    struct http_thread_content content;
    uint32_t max_searches;
    pthread_t id;
    bool is_started;
    atomic_bool is_stopping;
    struct platform_wake wake_node, wake_server;

    /* Of the server's thread: */
    struct event_base *base;
    struct alarms *alarms;
    struct alarm overdue;
    struct http_server *server;
    struct tls *tls;

    pthread_mutex_t lock; /* for the rest */
    struct parcels questions, answers;
    struct http_thread_numbers numbers;
};

/* ---- parcels ---- */

/* Returns NULL if allocation fails. */
static struct parcel *parcel_new(enum http_route route, const char *search) {
    size_t size = strlen(search) + 1;
    struct parcel *parcel = calloc(1, sizeof *parcel + size);
    if (!parcel)
        return NULL;
    parcel->route = route;
    memcpy(parcel->search, search, size);
    return parcel;
}

static void parcels_free(struct parcels *parcels) {
    for (struct parcel *parcel = TAILQ_FIRST(parcels), *next; parcel; parcel = next) {
        next = TAILQ_NEXT(parcel, link);
        block_release(parcel->body);
        free(parcel);
    }
}

static void parcels_take(struct http_thread *thread, const struct platform_wake *wake, struct parcels *from, struct parcels *to) {
    platform_wake_taken(wake);
    TAILQ_INIT(to);
    pthread_mutex_lock(&thread->lock);
    TAILQ_CONCAT(to, from, link);
    pthread_mutex_unlock(&thread->lock);
}

/* Returns a question that the new one makes needless, or NULL. Questions pile up while the node's thread is held, and outlive their connections. */
static struct parcel *questions_find_needless(const struct http_thread *thread, const struct parcel *asked) {
    struct parcel *question, *oldest = NULL;
    uint32_t count = 0;
    TAILQ_FOREACH(question, &thread->questions, link) {
        if (question->route != asked->route)
            continue;
        if (strcmp(question->search, asked->search) == 0)
            return question;
        if (count++ == 0)
            oldest = question;
    }
    return count >= thread->max_searches ? oldest : NULL;
}

/* ---- the server's thread ---- */

static void server_publish_numbers(struct http_thread *thread) {
    struct http_thread_numbers numbers = {.certificate_expiry = thread->tls ? tls_expiry(thread->tls) : 0};
    http_server_counters(thread->server, &numbers.counters);
    pthread_mutex_lock(&thread->lock);
    thread->numbers = numbers;
    pthread_mutex_unlock(&thread->lock);
}

static void server_on_request(void *arg, enum http_route route, const char *search) {
    struct http_thread *thread = arg;
    struct parcel *question = parcel_new(route, search);
    if (!question) {
        http_server_give(thread->server, route, search, HM_ENOMEM, NULL);
        return;
    }
    server_publish_numbers(thread);
    pthread_mutex_lock(&thread->lock);
    struct parcel *needless = questions_find_needless(thread, question);
    if (needless)
        TAILQ_REMOVE(&thread->questions, needless, link);
    TAILQ_INSERT_TAIL(&thread->questions, question, link);
    pthread_mutex_unlock(&thread->lock);
    free(needless);
    platform_wake(&thread->wake_node);
    if (route == HTTP_STATUS && !thread->overdue.is_set)
        alarm_set_ms(thread->alarms, &thread->overdue, SUBSTITUTE_MS);
}

static void server_on_overdue(struct alarm *alarm) {
    struct http_thread *thread = alarm_owner(alarm, struct http_thread, overdue);
    if (!http_server_awaits_substitute(thread->server, HTTP_STATUS))
        return;
    struct block *status = thread->content.substitute(thread->content.arg);
    if (status)
        http_server_give(thread->server, HTTP_STATUS, NULL, HM_OK, status);
    else
        alarm_set_ms(thread->alarms, alarm, SUBSTITUTE_MS);
    block_release(status);
}

static void server_on_answers(int fd, short what, void *arg) {
    struct http_thread *thread = arg;
    struct parcels answers;
    struct parcel *answer;
    (void)fd;
    (void)what;
    parcels_take(thread, &thread->wake_server, &thread->answers, &answers);
    TAILQ_FOREACH(answer, &answers, link)
        http_server_give(thread->server, answer->route, answer->search, answer->error, answer->body);
    parcels_free(&answers);
}

static void *server_run(void *arg) {
    struct http_thread *thread = arg;
    while (!thread->is_stopping && event_base_loop(thread->base, EVLOOP_ONCE) >= 0)
        server_publish_numbers(thread);
    return NULL;
}

/* ---- the node's thread ---- */

static void node_on_questions(int fd, short what, void *arg) {
    struct http_thread *thread = arg;
    struct parcels questions;
    struct parcel *question;
    (void)fd;
    (void)what;
    parcels_take(thread, &thread->wake_node, &thread->questions, &questions);
    TAILQ_FOREACH(question, &questions, link)
        thread->content.ask(thread->content.arg, question->route, question->search);
    parcels_free(&questions);
}

/* If allocation fails, the request waits for its timeout. */
void http_thread_give(struct http_thread *thread, enum http_route route, const char *search, int error, struct block *body) {
    struct parcel *answer = parcel_new(route, search);
    if (!answer) {
        block_release(body);
        return;
    }
    answer->error = error;
    answer->body = body;
    pthread_mutex_lock(&thread->lock);
    TAILQ_INSERT_TAIL(&thread->answers, answer, link);
    pthread_mutex_unlock(&thread->lock);
    platform_wake(&thread->wake_server);
}

struct http_thread_numbers http_thread_numbers(struct http_thread *thread) {
    pthread_mutex_lock(&thread->lock);
    struct http_thread_numbers numbers = thread->numbers;
    pthread_mutex_unlock(&thread->lock);
    return numbers;
}

/* ---- life ---- */

static int http_thread_start(struct http_thread *thread, struct http_options options, char *why, size_t capacity) {
    if (!(thread->base = event_base_new()) || !(thread->alarms = alarms_new(thread->base)) ||
        !platform_wake_open(&thread->wake_server, thread->base, server_on_answers, thread) ||
        !platform_wake_open(&thread->wake_node, options.base, node_on_questions, thread)) {
        snprintf(why, capacity, "cannot make an event loop: %s", strerror(errno));
        return HM_ESYSTEM;
    }
    options.base = thread->base;
    options.content = (struct http_content){server_on_request, thread};
    int error = http_server_open(&options, &thread->server, why, capacity);
    if (error)
        return error;
    tls_watch(thread->tls, thread->alarms);
    server_publish_numbers(thread);
    int cause = side_thread_start(&thread->id, server_run, thread);
    thread->is_started = cause == 0;
    if (cause)
        snprintf(why, capacity, "cannot start a thread: %s", strerror(cause));
    return cause ? HM_ESYSTEM : HM_OK;
}

int http_thread_open(const struct http_options *options, const struct http_thread_content *content, struct http_thread **opened, char *why, size_t capacity) {
    struct http_thread *thread = malloc(sizeof *thread);
    if (!thread) {
        snprintf(why, capacity, "%s", hm_strerror(HM_ENOMEM));
        return HM_ENOMEM;
    }
    *thread = (struct http_thread){.content = *content, .max_searches = options->max_connections, .tls = options->tls, .overdue.fire = server_on_overdue};
    pthread_mutex_init(&thread->lock, NULL);
    TAILQ_INIT(&thread->questions);
    TAILQ_INIT(&thread->answers);
    int error = http_thread_start(thread, *options, why, capacity);
    if (error)
        http_thread_close(thread);
    else
        *opened = thread;
    return error;
}

void http_thread_close(struct http_thread *thread) {
    if (!thread)
        return;
    if (thread->is_started) {
        thread->is_stopping = true;
        platform_wake(&thread->wake_server);
        pthread_join(thread->id, NULL);
    }
    http_server_close(thread->server);
    tls_unwatch(thread->tls);
    alarms_free(thread->alarms);
    platform_wake_close(&thread->wake_server);
    platform_wake_close(&thread->wake_node);
    if (thread->base) {
        event_base_loop(thread->base, EVLOOP_NONBLOCK); /* libevent frees its streams in the loop */
        event_base_free(thread->base);
    }
    parcels_free(&thread->questions);
    parcels_free(&thread->answers);
    pthread_mutex_destroy(&thread->lock);
    free(thread);
}
