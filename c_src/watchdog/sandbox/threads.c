/* The watchdog's threads, and the limit of a worker's. RLIMIT_NPROC can't serve for that, because it counts all processes of the user. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

enum { CHECK_NS = 100 * 1000 * 1000, STACK_BYTES = 512 * 1024 };

int threads_start(void *(*run)(void *), void *argument) {
    pthread_t thread;
    pthread_attr_t attributes;
    sigset_t all, before;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&thread, &attributes, run, argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    return error;
}

long threads_count(pid_t worker) {
    char path[32];
    struct stat threads; /* the folder has two links, and one for each thread */
    snprintf(path, sizeof path, "/proc/%d/task", (int)worker);
    return stat(path, &threads) == 0 ? (long)threads.st_nlink - 2 : 0;
}

int threads_open_timer(void) {
    const struct itimerspec period = {.it_interval.tv_nsec = CHECK_NS, .it_value.tv_nsec = CHECK_NS};
    int timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (timer >= 0)
        timerfd_settime(timer, 0, &period, NULL);
    return timer;
}

void threads_check(const struct supervisor *supervisor, int timer) {
    char text[80];
    uint64_t periods;
    if (read(timer, &periods, sizeof periods) < 0 || threads_count(supervisor->worker) <= MAX_THREADS)
        return;
    snprintf(text, sizeof text, "was killed for its threads; a sandbox has at most %d", MAX_THREADS);
    supervisor->options->report(SANDBOX_DENIAL, text);
    kill(supervisor->worker, SIGKILL);
}
