/*
 * nif/clock: the VM's monotonic time and time offset, continued with this process's clock.
 *
 * The time is behind the VM's by as much as the load frame took to arrive. A later time warp of the VM is not seen.
 */
#ifndef HM_NIF_CLOCK_H
#define HM_NIF_CLOCK_H

#include "nif/abi.h"

/* Before the library is loaded. */
void nif_clock_set(ErlNifTime monotonic_ns, ErlNifTime offset_ns);

#endif
