/* What both the typed functions and the NIF library do. */
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MIB = 1 << 20, PAUSE_US = 20000 };

static inline bool work_is_open(int fd) {
    return fd >= 0 && close(fd) == 0;
}

static inline bool work_has_sockets(void) {
    return work_is_open(socket(AF_INET, SOCK_STREAM, 0));
}

static inline bool work_has_temporary_files(void) {
    char path[PATH_MAX];
    const char *folder = getenv("TMPDIR");
    snprintf(path, sizeof path, "%s/XXXXXX", folder ? folder : "/tmp");
    return work_is_open(mkstemp(path)) && unlink(path) == 0;
}

/* Returns how many MiB it has leaked. */
static inline int work_leak(int mib) {
    for (int leaked = 0; leaked < mib; leaked++) {
        void *piece = mmap(NULL, MIB, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (piece == MAP_FAILED)
            return leaked;
        memset(piece, 1, MIB);
        usleep(PAUSE_US);
    }
    return mib;
}
