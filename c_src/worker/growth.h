/*
 * worker/growth: tells the VM when a worker has grown, so that the holders of its handles collect their garbage.
 *
 * A handle is a few words in the VM, however large its object is. So dropped handles alone rarely cause a
 * collection.
 */
#ifndef HM_WORKER_GROWTH_H
#define HM_WORKER_GROWTH_H

/* Call it for each new handle, on any thread. Most calls only read the clock. */
void growth_check(void);

#endif
