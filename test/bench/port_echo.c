/* A {packet, 4} port that echoes its input. Ports are the usual way to call native code. With an argument, it first sleeps that many ms. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int read_all(char *to, size_t size) {
    for (size_t have = 0; have < size;) {
        ssize_t n = read(STDIN_FILENO, to + have, size - have);
        if (n <= 0)
            return 0;
        have += (size_t)n;
    }
    return 1;
}

static int write_all(const char *from, size_t size) {
    for (size_t done = 0; done < size;) {
        ssize_t n = write(STDOUT_FILENO, from + done, size - done);
        if (n <= 0)
            return 0;
        done += (size_t)n;
    }
    return 1;
}

int main(int argc, char **argv) {
    useconds_t sleep_us = argc > 1 ? 1000 * (useconds_t)strtoul(argv[1], NULL, 10) : 0;
    unsigned char head[4];
    char *frame = NULL;
    while (read_all((char *)head, sizeof head)) {
        size_t size = (size_t)head[0] << 24 | (size_t)head[1] << 16 | (size_t)head[2] << 8 | head[3];
        char *larger = realloc(frame, sizeof head + size);
        if (!larger)
            break;
        frame = larger;
        memcpy(frame, head, sizeof head);
        if (!read_all(frame + sizeof head, size))
            break;
        if (sleep_us)
            usleep(sleep_us);
        if (!write_all(frame, sizeof head + size))
            break;
    }
    free(frame);
    return 0;
}
