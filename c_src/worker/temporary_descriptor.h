/*
 * worker/temporary_descriptor: where a sandboxed template, and each of its forks, keeps its temporary folder open.
 */
#ifndef HM_WORKER_TEMPORARY_DESCRIPTOR_H
#define HM_WORKER_TEMPORARY_DESCRIPTOR_H

#include <fcntl.h>
#include <stdbool.h>
#include <unistd.h>

enum { TEMPORARY_DESCRIPTOR = 3 };
#define TEMPORARY_DESCRIPTOR_PATH "/proc/self/fd/3"
/* Without a folder, this file keeps the library from getting the descriptor's number. */
#define NO_TEMPORARY_FOLDER "/dev/null"

/* Returns false with errno on failure. */
static inline bool temporary_descriptor_open(const char *folder) {
    int fd = open(folder, O_RDONLY);
    if (fd < 0 || fd == TEMPORARY_DESCRIPTOR)
        return fd >= 0;
    bool is_moved = dup2(fd, TEMPORARY_DESCRIPTOR) >= 0;
    close(fd);
    return is_moved;
}

#endif
