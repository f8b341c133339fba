/*
 * The cookie file, as lib/kernel/src/auth.erl keeps it: a regular file that only its owner can read; the cookie is its first line, with
 * whatever spaces and quotes are in it, and nothing but empty lines may follow; a missing one is made with 20 random capital letters and mode 0400.
 * Beyond that, one with a byte-order mark or in UTF-16 is read as what was written.
 */
#include <hermod/hermod.h>

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/cookie.h"
#include "base/error.h"
#include "base/line_reader.h"
#include "base/platform.h"
#include "base/utf8.h"

enum { COOKIE_LETTERS = 20, COOKIE_MAX = 255, COOKIE_FILE_BYTES = 1024 /* in UTF-16, and some empty lines */ };

static int make_file(const char *path, char *why, size_t capacity) {
    unsigned char random[COOKIE_LETTERS];
    char text[COOKIE_LETTERS + 1];
    if (getentropy(random, sizeof random) != 0)
        return complain(HM_ESYSTEM, why, capacity, "cannot make the cookie file %s: no random numbers", path);
    for (size_t i = 0; i < sizeof random; i++)
        text[i] = (char)('A' + random[i] % 26);
    text[COOKIE_LETTERS] = '\n';
    /* Written under another name first: a node that starts at the same time must not read half of it. */
    char draft[4096];
    if ((size_t)snprintf(draft, sizeof draft, "%s.%ld", path, (long)getpid()) >= sizeof draft)
        return complain(HM_EINVAL, why, capacity, "the name of the cookie file %s is too long", path);
    int fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0400);
    if (fd < 0)
        return complain(HM_ESYSTEM, why, capacity, "cannot make the cookie file %s: %s", path, strerror(errno));
    bool written = write(fd, text, sizeof text) == (ssize_t)sizeof text && fsync(fd) == 0;
    int cause = errno;
    close(fd);
    /* link fails when somebody else was first: then theirs is the cookie. */
    if (written && link(draft, path) != 0 && errno != EEXIST) {
        written = false;
        cause = errno;
    }
    unlink(draft);
    return written ? HM_OK
                   : complain(HM_ESYSTEM, why, capacity, "cannot write the cookie file %s: %s", path, strerror(cause));
}

/* As check_cookie of auth.erl: a space at the end of the line is part of the cookie. */
static int read_cookie(const char *text, size_t size, const char *path, char *cookie, size_t cookie_capacity, char *why, size_t capacity) {
    struct line_reader written = {.at = text, .left = size};
    char *line, strange[80];
    size_t length = 0, line_size;
    int outcome, error = HM_OK;
    while (!error && (outcome = line_reader_next(&written, &line, &line_size)) == 1) {
        bool first = written.number == 1;
        size_t plain = 0;
        while (first ? line[plain] >= ' ' && line[plain] <= '~' : line[plain] == ' ')
            plain++;
        if (plain < line_size && first && line_find_strange(line, strange, sizeof strange))
            error = complain(HM_EINVAL, why, capacity, "the cookie file %s must have printable ASCII only: there is %s in it", path, strange);
        else if (plain < line_size)
            error = complain(HM_EINVAL, why, capacity, "the cookie file %s must have one line of printable ASCII, and nothing else", path);
        else if (first && (line_size > COOKIE_MAX || line_size >= cookie_capacity))
            error = complain(HM_EINVAL, why, capacity, "the cookie in %s is longer than 255 characters", path);
        else if (first)
            memcpy(cookie, line, (length = line_size) + 1);
    }
    line_reader_close(&written);
    if (!error && outcome < 0)
        error = complain(outcome, why, capacity, "cannot read the cookie file %s: %s", path, hm_strerror(outcome));
    if (!error && length == 0)
        error = complain(HM_EINVAL, why, capacity, "the cookie file %s is empty: write a cookie into it, or remove it", path);
    return error;
}

int hm_cookie_load(const char *path, bool create, char *cookie, size_t cookie_capacity, char *why,
                   size_t why_capacity) {
    char text[COOKIE_FILE_BYTES];
    struct stat status;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0 && errno == ENOENT && create) {
        int error = make_file(path, why, why_capacity);
        if (error != HM_OK)
            return error;
        fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    }
    if (fd < 0) {
        int error = errno == ENOENT ? HM_ENOENT : HM_ESYSTEM;
        return complain(error, why, why_capacity, "cannot read the cookie file %s: %s", path, strerror(errno));
    }
    ssize_t size = -1;
    bool known = fstat(fd, &status) == 0;
    if (known && S_ISREG(status.st_mode))
        size = read(fd, text, sizeof text);
    close(fd);
    if (!known || !S_ISREG(status.st_mode))
        return complain(HM_EINVAL, why, why_capacity, "the cookie file %s is not a regular file", path);
    if (status.st_mode & 077)
        return complain(HM_EINVAL, why, why_capacity,
                        "the cookie file %s must be readable by its owner only: chmod 400 %s", path, path);
    if (size < 0)
        return complain(HM_ESYSTEM, why, why_capacity, "cannot read the cookie file %s: %s", path, strerror(errno));
    int error = read_cookie(text, (size_t)size, path, cookie, cookie_capacity, why, why_capacity);
    platform_wipe(text, sizeof text);
    return error;
}

bool cookie_find(const char *home, const char *config, char *path, size_t capacity) {
    const struct passwd *user = home && *home ? NULL : getpwuid(getuid());
    char other[4096];
    if (user)
        home = user->pw_dir;
    if (!home || !*home || (size_t)snprintf(path, capacity, "%s/.erlang.cookie", home) >= capacity)
        return false;
    size_t size = (size_t)(config && *config ? snprintf(other, sizeof other, "%s/erlang/.erlang.cookie", config)
                                             : snprintf(other, sizeof other, "%s/.config/erlang/.erlang.cookie", home));
    if (access(path, F_OK) != 0 && size < sizeof other && size < capacity && access(other, F_OK) == 0)
        memcpy(path, other, size + 1);
    return true;
}

int cookie_take(const char *text, char *cookie, size_t capacity) {
    const uint8_t *at = (const uint8_t *)text, *end = at + strlen(text);
    bool is_utf8 = (platform_is_privileged() || platform_speaks_utf8()) && utf8_valid(at, strlen(text), NULL);
    size_t size = 0;
    while (at < end) {
        uint32_t letter = *at;
        at += is_utf8 ? utf8_next(at, end, &letter) : 1;
        if (letter > 0xff)
            return HM_EINVAL;
        if (size + 1 >= capacity)
            return HM_ELIMIT;
        cookie[size++] = (char)letter;
    }
    cookie[size] = '\0';
    return HM_OK;
}
