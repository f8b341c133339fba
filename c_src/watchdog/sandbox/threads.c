/* The limit of a worker's threads. RLIMIT_NPROC can't serve, because it counts all processes of the user. */
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

enum { CHECK_NS = 100 * 1000 * 1000 };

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
