#include "watchdog/memory.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    MIB = 1 << 20,
    GROWTH_PER_MS = 4 * MIB, /* about as fast as a process can touch new pages */
    MIN_PAUSE_MS = 5,
    MAX_PAUSE_MS = 1000,
    MIN_RESERVE = 32 * MIB,
    MAX_RESERVE = 256 * MIB,
    FILE_BYTES = 8192
};

static const struct cgroup_version {
    const char *limit, *usage, *droppable[4];
} cgroup_versions[] = {
    {"memory.max", "memory.current", {"\nactive_file ", "\ninactive_file ", "\nslab_reclaimable "}},
    {"memory.limit_in_bytes", "memory.usage_in_bytes", {"\ntotal_active_file ", "\ntotal_inactive_file "}},
};

static int64_t clamp(int64_t value, int64_t least, int64_t most) {
    return value < least ? least : value > most ? most : value;
}

/* ---- reading ---- */

/* Puts a line end before the first line too. A file that can't be read is empty. */
static const char *file_text(const char *folder, const char *name, char text[FILE_BYTES]) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? 0 : read(fd, text + 1, FILE_BYTES - 2);
    if (fd >= 0)
        close(fd);
    text[0] = '\n';
    text[size > 0 ? size + 1 : 1] = 0;
    return text;
}

/* Returns 0 if there is no such number. */
static int64_t number_after(const char *text, const char *key) {
    const char *found = strstr(text, key);
    return found ? strtoll(found + strlen(key), NULL, 10) : 0;
}

static int64_t process_bytes(pid_t pid) {
    char name[32], text[FILE_BYTES];
    snprintf(name, sizeof name, "%d/status", (int)pid);
    file_text("/proc", name, text);
    return 1024 * (number_after(text, "\nVmRSS:") - number_after(text, "\nRssFile:"));
}

/* Returns the limit, or 0 if there is none. It is read each time, because a container can be resized. */
static int64_t cgroup_read(const char *folder, int64_t *used) {
    char text[FILE_BYTES];
    for (size_t i = 0; i < sizeof cgroup_versions / sizeof *cgroup_versions; i++) {
        const struct cgroup_version *version = &cgroup_versions[i];
        int64_t limit = number_after(file_text(folder, version->limit, text), "");
        if (limit <= 0)
            continue;
        *used = number_after(file_text(folder, version->usage, text), "");
        file_text(folder, "memory.stat", text);
        for (const char *const *key = version->droppable; *key; key++)
            *used -= number_after(text, *key);
        return limit;
    }
    return 0;
}

/* ---- deciding ---- */

/*
 * Returns how much the worker may still grow, or a negative number if it has to be killed. All workers of a
 * cgroup see it fill up. Only those that have contributed are killed, and the large contributors first.
 * The first sample is no contribution, because a fork begins with its template's pages.
 */
static int64_t cgroup_room(struct memory_cgroup *cgroup, int64_t worker_bytes, bool is_first) {
    int64_t used = 0, limit = cgroup_read(cgroup->folder, &used);
    if (!limit)
        return INT64_MAX;
    int64_t available = limit - clamp(used, 0, limit), reserve = clamp(limit / 10, MIN_RESERVE, MAX_RESERVE);
    if (is_first || available >= 2 * reserve || worker_bytes < cgroup->calm_bytes)
        cgroup->calm_bytes = worker_bytes;
    if (available >= reserve)
        return available - reserve;
    return MIB + available / 4 - (worker_bytes - cgroup->calm_bytes);
}

int memory_watch_tick(struct memory_watch *watch, pid_t worker, int64_t now_ms) {
    if (!watch->limit_bytes && !watch->cgroup_count)
        return -1;
    if (now_ms >= watch->next_ms) {
        bool is_first = watch->next_ms == 0;
        watch->worker_bytes = process_bytes(worker);
        int64_t room = watch->limit_bytes ? watch->limit_bytes - watch->worker_bytes : INT64_MAX;
        for (int i = 0; i < watch->cgroup_count; i++)
            room = clamp(cgroup_room(&watch->cgroups[i], watch->worker_bytes, is_first), INT64_MIN, room);
        if (room < 0)
            return MEMORY_EXCEEDED;
        watch->next_ms = now_ms + clamp(room / GROWTH_PER_MS, MIN_PAUSE_MS, MAX_PAUSE_MS);
    }
    return (int)(watch->next_ms - now_ms);
}

char **memory_watch_parse(struct memory_watch *watch, char **arguments) {
    for (; arguments[0] && arguments[1]; arguments += 2) {
        if (strcmp(arguments[0], "--memory-limit") == 0) {
            char *end;
            watch->limit_bytes = strtoll(arguments[1], &end, 10);
            if (watch->limit_bytes <= 0 || *end)
                return NULL;
        } else if (strcmp(arguments[0], "--cgroup") == 0) {
            if (watch->cgroup_count == MEMORY_CGROUPS)
                return NULL;
            watch->cgroups[watch->cgroup_count++].folder = arguments[1];
        } else {
            break;
        }
    }
    return *arguments ? arguments : NULL;
}
