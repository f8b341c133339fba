/*
 * nif/select: enif_select, and the thread that waits for the descriptors. Any thread.
 */
#ifndef HM_NIF_SELECT_H
#define HM_NIF_SELECT_H

#include <stdbool.h>

/* Returns whether that thread has started. It never exits. */
bool select_has_thread(void);

#endif
