/*
 * base/outlet: what a program prints, for one that must not wait until somebody reads it.
 *
 * Standard output and standard error are shared: O_NONBLOCK there would be O_NONBLOCK for the shell that started us. And a terminal that poll(2) calls
 * writable has room for one byte, so a write(2) of a line waits for the rest. A terminal is therefore opened once more, for us alone; a pipe takes
 * PIPE_BUF bytes or none, a socket is told with each send(2). One thread at a time for each object.
 */
#ifndef HM_BASE_OUTLET_H
#define HM_BASE_OUTLET_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

enum { OUTLET_LINE_BYTES = 4000 }; /* less than PIPE_BUF: a pipe takes a line whole */

struct outlet {
    int fd;  /* the caller's, which stays open */
    int own; /* the same terminal, for us alone; -1: none */
    bool terminal, socket, opened;
    size_t rest_size;
    char rest[OUTLET_LINE_BYTES]; /* of a line that was taken in part */
};

/* For whoever owns main: a reader that is gone and a file at its limit fail the write, where a signal would end the program. A handler stays. */
void outlet_ignore_signals(void);

/* At once, or by the first outlet_write to an object that has its fd and is zero otherwise. */
void outlet_open(struct outlet *outlet, int fd);
/* How much was taken now: all, a part, or -1 and errno. EAGAIN: there is no room. */
ssize_t outlet_write(struct outlet *outlet, const char *text, size_t size);
/*
 * The same for a log: each line is written whole or not at all. A part is taken back from a file; elsewhere its rest comes before the next line.
 * size: OUTLET_LINE_BYTES at most.
 */
bool outlet_line(struct outlet *outlet, const char *line, size_t size);
void outlet_close(struct outlet *outlet); /* also one that is all zero */

#endif
