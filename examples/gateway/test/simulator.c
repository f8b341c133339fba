/*
 * A scale on a pseudo-terminal: simulator PATH [--silent]
 *
 * PATH becomes a link to the port. The scale sends what you type, such as "W 1250 S". It prints each request, and answers OK unless it is silent.
 * The end of the input (Ctrl-D) unplugs it.
 */
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

enum { LINE_BYTES = 256 };

/* Returns the device's end of the line. The port stays open too, so that the line outlives a gateway. */
static int plug_in(const char *path) {
    int device = posix_openpt(O_RDWR | O_NOCTTY);
    if (device < 0 || grantpt(device) != 0 || unlockpt(device) != 0)
        err(1, "cannot create a pseudo-terminal");
    struct termios mode;
    int port = open(ptsname(device), O_RDWR | O_NOCTTY);
    if (port < 0 || tcgetattr(port, &mode) != 0)
        err(1, "cannot open the pseudo-terminal");
    cfmakeraw(&mode);
    if (tcsetattr(port, TCSANOW, &mode) != 0 || symlink(ptsname(device), path) != 0)
        err(1, "%s", path);
    return device;
}

/* Unlike fgets, this leaves the next line where poll can see it. */
static bool read_line(int fd, char line[LINE_BYTES]) {
    size_t size = 0;
    while (size < LINE_BYTES - 1 && read(fd, &line[size], 1) == 1)
        if (line[size++] == '\n')
            break;
    line[size] = '\0';
    return size > 0;
}

static bool send_input(int device) {
    char line[LINE_BYTES];
    return read_line(STDIN_FILENO, line) && dprintf(device, "%s", line) > 0;
}

static void serve_request(int device, bool is_silent) {
    char line[LINE_BYTES];
    if (!read_line(device, line))
        return;
    dprintf(STDOUT_FILENO, "%s", line);
    if (!is_silent)
        dprintf(device, "OK %ld\n", strtol(line, NULL, 10));
}

int main(int argc, char **argv) {
    bool is_silent = argc == 3 && strcmp(argv[2], "--silent") == 0;
    if (argc != 2 && !is_silent)
        errx(2, "usage: simulator PATH [--silent]");
    int device = plug_in(argv[1]);
    struct pollfd watched[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = device, .events = POLLIN}};
    while (poll(watched, 2, -1) > 0) {
        if (watched[0].revents && !send_input(device))
            break;
        if (watched[1].revents)
            serve_request(device, is_silent);
    }
    unlink(argv[1]);
    return 0;
}
