/*
 * nif/clock: the VM's monotonic time and time offset. This process's clock advances the time between calls.
 *
 * Each call brings the VM's time, so a NIF never sees an earlier time than its caller has seen. The time never goes back.
 */
#ifndef HM_NIF_CLOCK_H
#define HM_NIF_CLOCK_H

#include "nif/abi.h"

/* Any thread. The first call comes before the library is loaded. */
void nif_clock_set(ErlNifTime monotonic_ns, ErlNifTime offset_ns);

#endif
