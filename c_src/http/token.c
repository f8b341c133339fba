#include "http/token.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include <hermod/error.h>

#include "base/line_reader.h"
#include "base/platform.h"

/* A secret that Kubernetes mounts belongs to root and is read through the group, so a group may. */
enum { FORBIDDEN = S_IWGRP | S_IROTH | S_IWOTH };

static const char MAKE_ONE[] = "make one with: (umask 077; head -c 24 /dev/urandom | base64 >FILE)";

static bool is_token(const char *text, size_t size) {
    static const char LETTERS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~+/";
    size_t letters = strspn(text, LETTERS);
    return letters > 0 && letters + strspn(text + letters, "=") == size;
}

/* Skips lines that have only whitespace. */
static char *first_line(struct line_reader *written) {
    char *line;
    size_t size;
    while (line_reader_next(written, &line, &size) == 1 && strlen(line) == size) {
        line = line_trim(line);
        if (*line)
            return line;
    }
    return NULL;
}

/* The first line, without blanks and quotes around it, which Prometheus drops as well or nobody means; what is strange in it. */
static const char *read_token(const char *text, size_t size, char token[HTTP_TOKEN_BYTES], char *strange, size_t capacity) {
    struct line_reader written = {.at = text, .left = size};
    char *line = first_line(&written), *inside, *behind;
    const char *found = NULL;
    *token = '\0';
    if (line) {
        if (line_unquote(line, &inside, &behind) && !*behind)
            line = inside;
        found = line_find_strange(line, strange, capacity);
        size = strlen(line);
        if (size >= HTTP_TOKEN_LEAST && size < HTTP_TOKEN_BYTES && is_token(line, size))
            memcpy(token, line, size + 1);
    }
    line_reader_close(&written);
    return found;
}

static int read_file(int fd, char *text, size_t capacity, size_t *used, struct stat *status) {
    if (fstat(fd, status))
        return HM_ESYSTEM;
    if (!S_ISREG(status->st_mode))
        return HM_EINVAL;
    ssize_t size = read(fd, text, capacity);
    if (size < 0)
        return HM_ESYSTEM;
    *used = (size_t)size;
    return HM_OK;
}

int http_token_load(const char *path, char token[HTTP_TOKEN_BYTES], char *why, size_t capacity) {
    char text[4 * HTTP_TOKEN_BYTES], strange[80];
    size_t size = 0;
    struct stat status;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int error = fd >= 0 ? read_file(fd, text, sizeof text, &size, &status) : errno == ENOENT ? HM_ENOENT : HM_ESYSTEM;
    int cause = errno;
    if (fd >= 0)
        close(fd);
    if (error == HM_EINVAL) {
        snprintf(why, capacity, "%s is not a regular file", path);
        return error;
    }
    if (error) {
        snprintf(why, capacity, "cannot read %s: %s; %s", path, strerror(cause), MAKE_ONE);
        return error;
    }
    if (status.st_mode & FORBIDDEN) {
        snprintf(why, capacity, "%s must not be readable by everybody, nor writable by others: chmod 400 %s", path, path);
        error = HM_EINVAL;
    }
    const char *found = error ? NULL : read_token(text, size, token, strange, sizeof strange);
    if (!error && !*token) {
        snprintf(why, capacity, "the first line of %s is not a valid token (%d to %d letters, digits and -._~+/=)%s%s; %s", path, HTTP_TOKEN_LEAST,
                 HTTP_TOKEN_BYTES - 1, found ? ": there is " : "", found ? found : "", MAKE_ONE);
        error = HM_EINVAL;
    }
    platform_wipe(text, sizeof text);
    return error;
}

bool http_token_admits(const char *token, const char *authorization) {
    static const char SCHEME[] = "Bearer ";
    if (!authorization || strncasecmp(authorization, SCHEME, sizeof SCHEME - 1) != 0)
        return false;
    const char *given = authorization + sizeof SCHEME - 1;
    given += strspn(given, " ");
    size_t size = strlen(given), expected = strlen(token);
    /* Walks over what was given, so that the time tells its length and not ours. */
    volatile uint8_t difference = size != expected;
    for (size_t i = 0; i < size; i++)
        difference |= (uint8_t)(given[i] ^ token[i % expected]);
    return difference == 0;
}
