#include "base/log_output.h"

#include <errno.h>
#include <event2/event.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

enum { RETRY_FIRST_MS = 1, RETRY_LAST_MS = 512, CLOSE_STEP_MS = 500 };
enum { CLOSE_KEPT_BYTES = 2048 }; /* with a report, less than the page that the reader of a pipe frees at once */

static pthread_mutex_t output_lock = PTHREAD_MUTEX_INITIALIZER; /* a program has one log */

struct log_queued {
    STAILQ_ENTRY(log_queued) next;
    unsigned long lines; /* 1, or the count that a report states */
    enum hm_log_level level;
    size_t size;
    char text[];
};

static bool output_try(struct log_output *output, const char *line, size_t size) {
    bool is_written = outlet_line(&output->outlet, line, size);
    if (is_written)
        output->retry_ms = RETRY_FIRST_MS;
    else
        output->cause = errno;
    return is_written;
}

/* Writes or queues a line. */
static bool output_put(struct log_output *output, enum hm_log_level level, const char *line, size_t size, unsigned long lines) {
    if (STAILQ_EMPTY(&output->queue) && output_try(output, line, size))
        return true;
    if (!output->retry || output->cause != EAGAIN || output->queued_bytes >= LOG_QUEUE_BYTES)
        return false;
    struct log_queued *queued = malloc(sizeof *queued + size);
    if (!queued)
        return false;
    queued->lines = lines;
    queued->level = level;
    queued->size = size;
    memcpy(queued->text, line, size);
    STAILQ_INSERT_TAIL(&output->queue, queued, next);
    output->queued_bytes += size;
    return true;
}

static void output_remove_first(struct log_output *output) {
    struct log_queued *first = STAILQ_FIRST(&output->queue);
    STAILQ_REMOVE_HEAD(&output->queue, next);
    output->queued_bytes -= first->size;
    free(first);
}

static void output_drop_queue(struct log_output *output) {
    while (!STAILQ_EMPTY(&output->queue)) {
        output->dropped += STAILQ_FIRST(&output->queue)->lines;
        output_remove_first(output);
    }
}

static void output_report(struct log_output *output) {
    char text[160], line[OUTLET_LINE_BYTES];
    const char *reason = output->cause == EAGAIN ? "nobody read them in time" : strerror(output->cause);
    snprintf(text, sizeof text, "%lu lines are missing here: %s", output->dropped, reason);
    size_t size = output->format(output->arg, line, sizeof line, HM_LOG_WARN, "log.dropped", text);
    if (output_put(output, HM_LOG_WARN, line, size, output->dropped))
        output->dropped = 0;
}

static void output_flush(struct log_output *output) {
    const struct log_queued *first;
    if (!outlet_finish_line(&output->outlet))
        output->cause = errno;
    while ((first = STAILQ_FIRST(&output->queue)) && output_try(output, first->text, first->size))
        output_remove_first(output);
    if (output->cause != EAGAIN)
        output_drop_queue(output);
    if (output->dropped)
        output_report(output);
}

static bool output_is_pending(const struct log_output *output) {
    return output->queued_bytes || output->dropped || output->outlet.rest_size;
}

/* Uses a timer, because no event tells that a disk has space again. */
static void output_schedule(struct log_output *output) {
    bool is_closed = output->cause == EPIPE || output->cause == EBADF;
    struct timeval pause = timeval_of_ms(output->retry_ms);
    if (!output->retry || !pthread_equal(pthread_self(), output->loop_thread))
        return;
    if (output_is_pending(output) && !is_closed && !evtimer_pending(output->retry, NULL))
        evtimer_add(output->retry, &pause);
}

static void output_on_retry(evutil_socket_t fd, short what, void *arg) {
    struct log_output *output = arg;
    (void)fd;
    (void)what;
    pthread_mutex_lock(&output_lock);
    if (output->retry_ms < RETRY_LAST_MS)
        output->retry_ms *= 2;
    output_flush(output);
    output_schedule(output);
    pthread_mutex_unlock(&output_lock);
}

void log_output_resume(struct log_output *output) {
    pthread_mutex_lock(&output_lock);
    output_schedule(output);
    pthread_mutex_unlock(&output_lock);
}

void log_output_write(void *arg, enum hm_log_level level, const char *id, const char *text) {
    struct log_output *output = arg;
    char line[OUTLET_LINE_BYTES];
    pthread_mutex_lock(&output_lock);
    output_flush(output);
    size_t size = output->format(output->arg, line, sizeof line, level, id, text);
    if (output->dropped || !output_put(output, level, line, size, 1))
        output->dropped++;
    output_schedule(output);
    pthread_mutex_unlock(&output_lock);
}

bool log_output_open(struct log_output *output, struct event_base *base) {
    STAILQ_INIT(&output->queue);
    output->retry_ms = RETRY_FIRST_MS;
    output->loop_thread = pthread_self();
    output->retry = evtimer_new(base, output_on_retry, output);
    return output->retry != NULL;
}

/* Drops the oldest lines of this level or a less severe one, until the queue has at most CLOSE_KEPT_BYTES. */
static void output_shorten_queue(struct log_output *output, enum hm_log_level level) {
    struct log_queue kept = STAILQ_HEAD_INITIALIZER(kept);
    struct log_queued *first;
    while ((first = STAILQ_FIRST(&output->queue))) {
        if (first->level >= level && output->queued_bytes > CLOSE_KEPT_BYTES) {
            output->dropped += first->lines;
            output_remove_first(output);
        } else {
            STAILQ_REMOVE_HEAD(&output->queue, next);
            STAILQ_INSERT_TAIL(&kept, first, next);
        }
    }
    STAILQ_CONCAT(&output->queue, &kept);
}

/* Replaces most of the queue with a report. Warnings, errors and the last lines stay, because they tell why the program stops. */
static void output_skip_to_end(struct log_output *output) {
    struct log_queue kept = STAILQ_HEAD_INITIALIZER(kept);
    output_shorten_queue(output, HM_LOG_INFO);
    output_shorten_queue(output, HM_LOG_ERROR);
    STAILQ_CONCAT(&kept, &output->queue);
    if (output->dropped)
        output_report(output);
    STAILQ_CONCAT(&output->queue, &kept);
}

static void output_drain(struct log_output *output) {
    struct mono deadline = mono_after_ms(mono_now(), CLOSE_STEP_MS);
    output_flush(output);
    while (output_is_pending(output) && output->cause == EAGAIN && mono_now().ns < deadline.ns) {
        poll(NULL, 0, RETRY_FIRST_MS);
        output_flush(output);
    }
}

void log_output_close(struct log_output *output) {
    output_drain(output);
    if (output->queued_bytes || output->dropped) {
        output_skip_to_end(output);
        output_drain(output);
        output_drop_queue(output);
    }
    if (output->retry)
        event_free(output->retry);
    output->retry = NULL;
    outlet_close(&output->outlet);
}
