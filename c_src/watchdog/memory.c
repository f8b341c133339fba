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
    FILE_BYTES = 8192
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
    return 1024 * (number_after(text, "\nVmRSS:") - number_after(text, "\nRssFile:") + number_after(text, "\nVmSwap:"));
}

/* ---- deciding ---- */

int memory_watch_tick(struct memory_watch *watch, pid_t worker, int64_t now_ms) {
    if (!watch->limit_bytes)
        return -1;
    if (now_ms >= watch->next_ms) {
        watch->worker_bytes = process_bytes(worker);
        int64_t room = watch->limit_bytes - watch->worker_bytes;
        if (room < 0)
            return MEMORY_EXCEEDED;
        watch->next_ms = now_ms + clamp(room / GROWTH_PER_MS, MIN_PAUSE_MS, MAX_PAUSE_MS);
    }
    return (int)(watch->next_ms - now_ms);
}

char **memory_watch_parse(struct memory_watch *watch, char **arguments) {
    for (; arguments[0] && arguments[1] && strcmp(arguments[0], "--memory-limit") == 0; arguments += 2) {
        char *end;
        watch->limit_bytes = strtoll(arguments[1], &end, 10);
        if (watch->limit_bytes <= 0 || *end)
            return NULL;
    }
    return *arguments ? arguments : NULL;
}
