/*
 * nif/destructor_turn: lets destructors run one after another.
 *
 * In the VM, one scheduler destroys the resources that a process has dropped. Libraries rely on that for objects
 * with a common parent. A destructor waits only until its deadline, so a blocked one does not stop the others,
 * and a backlog uses all threads. Any thread.
 */
#ifndef HM_NIF_DESTRUCTOR_TURN_H
#define HM_NIF_DESTRUCTOR_TURN_H

#include <stdint.h>
#include <time.h>

/* Returns the deadline for a destructor that is queued now. */
struct timespec destructor_turn_deadline(void);
/* Waits for the destructor that has started last. Returns the argument for destructor_turn_end. */
uint64_t destructor_turn_begin(struct timespec deadline);
void destructor_turn_end(uint64_t turn);

#endif
