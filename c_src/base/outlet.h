/*
 * base/outlet: writes to standard output or standard error without waiting for the reader.
 *
 * These descriptors are shared, so setting O_NONBLOCK would also affect the shell that started us. And poll(2) calls a terminal writable when it
 * has space for one byte, so a write(2) of a line can still block. A terminal is therefore opened again, privately. A pipe takes PIPE_BUF bytes or
 * none. A socket gets a non-blocking flag with each send(2). One thread at a time for each object.
 */
#ifndef HM_BASE_OUTLET_H
#define HM_BASE_OUTLET_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

enum { OUTLET_LINE_BYTES = 4000 }; /* less than PIPE_BUF: a pipe takes a line whole */

struct outlet {
    int fd;  /* the caller's, which stays open */
    int own; /* a private descriptor for the same terminal, or -1 */
    bool terminal, socket, opened;
    size_t rest_size;
    char rest[OUTLET_LINE_BYTES]; /* the remainder of a partly written line */
};

/* Makes a write fail, instead of killing the process with a signal, when the reader is gone or a file is at its size limit. Keeps existing
 * handlers. Only the owner of main may call it. */
void outlet_ignore_signals(void);

/* Optional: the first outlet_write opens an outlet that has its fd set and is otherwise zero. */
void outlet_open(struct outlet *outlet, int fd);
/* Returns the number of bytes written, or -1 with errno. EAGAIN means that the write would block. */
ssize_t outlet_write(struct outlet *outlet, const char *text, size_t size);
/*
 * Writes a log line completely or not at all. A partial write to a file is undone. Elsewhere, the rest is written before the next line. `size` is
 * at most OUTLET_LINE_BYTES.
 */
bool outlet_line(struct outlet *outlet, const char *line, size_t size);
/* Writes the rest of a partly written line. Returns false with errno if some of it remains. */
bool outlet_finish_line(struct outlet *outlet);
void outlet_close(struct outlet *outlet); /* accepts a zeroed outlet */

#endif
