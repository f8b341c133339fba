/*
 * nif/idle: keeps freed memory while the worker is busy, and returns it to the system after an idle second.
 *
 * An idle worker then has no timer.
 */
#ifndef HM_NIF_IDLE_H
#define HM_NIF_IDLE_H

/* Starts the thread that does this. Returns 0 or an errno. */
int idle_start(void);
/* The thread returns the memory at once, and exits. */
void idle_end_thread(void);
/* Call it after work that may have freed memory, on the thread that did the work. */
void idle_note_work(void);

#endif
