/* A clock that moves in whole seconds. Under Valgrind, a node's time slice would end after a few messages, and the machine's load would decide when. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    int error = (int)syscall(SYS_clock_gettime, clock_id, tp);
    if (clock_id == CLOCK_MONOTONIC)
        *tp = (struct timespec){.tv_sec = tp->tv_sec + 1};
    return error;
}
