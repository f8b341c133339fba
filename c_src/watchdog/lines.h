/*
 * watchdog/lines: splits a worker's output into lines, and forwards them to the VM up to a rate limit. It never blocks the worker, and allocates nothing.
 */
#ifndef HM_WATCHDOG_LINES_H
#define HM_WATCHDOG_LINES_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum {
    LINE_BYTES = 8192, /* a longer line is cut */
    LAST_LINES = 20,
    LAST_LINE_BYTES = 1024,
};

/* All zero at first. */
struct line_splitter {
    bool is_skipping; /* the rest of a line that was cut is being skipped */
    size_t size;
    char text[LINE_BYTES];
};

typedef void line_handler(void *arg, const char *text, size_t size, bool is_cut);

/* Calls the handler for each line that these bytes complete, without its line end. */
void line_splitter_add(struct line_splitter *reader, const char *bytes, size_t size, line_handler *handler, void *arg);

/* Standard output and standard error of a worker. All zero at first, except for vm and per_second. */
struct output_lines {
    FILE *vm;
    uint64_t per_second;
    struct line_splitter reader;
    int64_t now_ms;             /* when the last bytes came */
    int64_t second_ends_ms;     /* a second begins with its first line */
    uint64_t passed, dropped;   /* in this second */
    uint64_t count;             /* all lines so far */
    struct {
        size_t size;
        char text[LAST_LINE_BYTES];
    } last[LAST_LINES];
};

void output_lines_add(struct output_lines *lines, const char *bytes, size_t size, int64_t now_ms);
/* Reports the dropped lines of a second that is over. Returns in how many ms to call it again; -1: only after more output. */
int output_lines_tick(struct output_lines *lines, int64_t now_ms);
/* The worker has ended: reports an unfinished line, what was dropped, and the last lines. */
void output_lines_end(struct output_lines *lines);

#endif
