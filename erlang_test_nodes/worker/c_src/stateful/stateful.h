/* A library with settings and objects. as_nif.c makes a NIF library of it, and as_typed.c typed functions. */
#ifndef STATEFUL_H
#define STATEFUL_H

enum { STATEFUL_MAX_STATE = 256 };

struct document {
    int is_journaled;
};

/* Appends a value to the settings. Values beyond STATEFUL_MAX_STATE are dropped. */
void stateful_set(int value);
/* Sets the digit that the file holds. Without the file it returns 0, or aborts if `failure` is "crash".
 * It first waits while PATH.slow exists, and gives that file one byte. */
int stateful_read(const char *path, const char *failure);
/* Writes the OS pid and then the settings. Returns how many numbers that is. */
unsigned stateful_state(int state[STATEFUL_MAX_STATE]);
/* Creates the file, and returns when somebody has removed it. */
void stateful_wait(const char *path);
void stateful_leak(int megabytes);
/* Opens a file that is never flushed. Documents that are opened later write a line to it when they close. */
void stateful_journal(const char *path);
/* Tries to open the file. Returns "write", "read" or "none". */
const char *stateful_access(const char *path);
void stateful_open(struct document *document);
void stateful_close(const struct document *document);

#endif
