/*
 * base/log_output: writes a program's log lines to a descriptor, without waiting for the reader.
 *
 * A pipe or a terminal holds less than a burst, so lines wait in a queue. A line is dropped if that queue or the disk is
 * full. A line with the id log.dropped takes the place of the dropped ones as soon as it can be written.
 * Only the owner of main uses it, from the thread of its event loop. Any thread may call log_output_write.
 */
#ifndef HM_BASE_LOG_OUTPUT_H
#define HM_BASE_LOG_OUTPUT_H

#include <hermod/hermod.h>
#include <pthread.h>
#include <sys/queue.h>

#include "base/outlet.h"

enum { LOG_QUEUE_BYTES = 4 << 20 };

/* The owner sets outlet.fd, format and arg, and zeroes the rest. */
struct log_output {
    struct outlet outlet;
    /* Makes a line with its newline, and returns its size. */
    size_t (*format)(void *arg, char *line, size_t capacity, enum hm_log_level level, const char *id, const char *text);
    void *arg;
    STAILQ_HEAD(log_queue, log_queued) queue;
    size_t queued_bytes;
    struct event *retry; /* NULL: there is no queue */
    pthread_t loop_thread; /* only it sets that timer */
    int retry_ms;
    unsigned long dropped; /* since the last report */
    int cause;             /* the errno of the last failed write */
};

/*
 * Enables the queue, or returns false without memory. The caller lends `base` until log_output_close.
 * Without a queue, a line that would block is dropped, and the report waits for the next line.
 */
bool log_output_open(struct log_output *output, struct event_base *base);
/* Gives the reader up to a second for the queued lines and the last report. Accepts an output that was not opened. */
void log_output_close(struct log_output *output);

/* Fits hm_options.log. `arg` is the struct log_output. */
void log_output_write(void *arg, enum hm_log_level level, const char *id, const char *text);
/* Call it on the loop's thread after another one has written. */
void log_output_resume(struct log_output *output);

#endif
