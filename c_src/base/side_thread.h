/* base/side_thread: starts a thread that runs only Hermod's own code. */
#ifndef HM_BASE_SIDE_THREAD_H
#define HM_BASE_SIDE_THREAD_H

#include <pthread.h>
#include <signal.h>

#include "base/platform.h"

/* The thread blocks all signals, so that they keep going to the node's thread. Returns 0, or the error of pthread_create. */
static inline int side_thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg) {
    sigset_t all, before;
    platform_fit_address_limit();
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(thread, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

#endif
