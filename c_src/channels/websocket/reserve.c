#include "channels/websocket/reserve.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

enum { MAX_RESERVED = 32 };

static int reserve_read_limit(void) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < INT_MAX ? (int)limit.rlim_cur : INT_MAX;
}

void reserve_init(struct reserve *reserve) {
    int limit = reserve_read_limit();
    int count = limit / 4 < MAX_RESERVED ? limit / 4 : MAX_RESERVED;
    *reserve = (struct reserve){.first = limit - count, .count = count};
}

static int reserve_count_used(const struct reserve *reserve) {
    struct pollfd all[MAX_RESERVED];
    int used = 0;
    for (int i = 0; i < reserve->count; i++)
        all[i] = (struct pollfd){.fd = reserve->first + i, .events = POLLIN};
    if (poll(all, (nfds_t)reserve->count, 0) < 0)
        return 0;
    for (int i = 0; i < reserve->count; i++)
        used += !(all[i].revents & POLLNVAL);
    return used;
}

/* Whether so many numbers are free between fd and the reserve. */
static bool reserve_has_free_below(const struct reserve *reserve, int fd, int wanted) {
    int last = fd;
    for (int i = 0; i < wanted && last < reserve->first; i++) {
        last = fcntl(fd, F_DUPFD_CLOEXEC, last + 1);
        if (last < 0)
            return false;
        close(last);
    }
    return last < reserve->first;
}

/* For each reserved number that is in use, a lower one stays free. Otherwise each node that reconnects would shrink the reserve. */
bool reserve_allows(struct reserve *reserve, int fd, int closing) {
    reserve->was_near = reserve->was_near || fd >= reserve->first - reserve->count;
    if (!reserve->was_near)
        return true;
    if (reserve_read_limit() > reserve->first + reserve->count)
        reserve_init(reserve);
    return reserve_has_free_below(reserve, fd, reserve_count_used(reserve) - closing);
}
