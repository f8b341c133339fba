/* System calls on files, for worker_sandbox_ways_SUITE. */
#include <errno.h>
#include <fcntl.h>
#include <hermod/native.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { KEPT = 100, NOREPLACE = 1, EXCHANGE = 2, MAX_DESCRIPTORS = 1024 };

static const struct timespec some_times[] = {{.tv_sec = 1000000000}, {.tv_sec = 1000000000}};

static int flags_of(const char *letters) {
    static const char known[] = "w+cxtandeNTP";
    static const int values[] = {O_WRONLY,   O_RDWR,      O_CREAT,   O_EXCL,     O_TRUNC,   O_APPEND,
                                 O_NOFOLLOW, O_DIRECTORY, O_CLOEXEC, O_NONBLOCK, O_TMPFILE, O_PATH};
    int flags = 0;
    for (size_t i = 0; known[i]; i++)
        flags |= strchr(letters, known[i]) ? values[i] : 0;
    return flags;
}

/* Takes the descriptor. Returns a number made of its flags, and of the file's mode, size and first byte. */
static int64_t use_file(int fd) {
    struct stat file;
    if (fd < 0 || fstat(fd, &file) != 0)
        return -1;
    unsigned char first = 0;
    if (S_ISREG(file.st_mode))
        (void)!pread(fd, &first, 1, 0);
    int64_t flags = fcntl(fd, F_GETFL) & (O_ACCMODE | O_APPEND | O_NONBLOCK), closes = fcntl(fd, F_GETFD);
    (void)!write(fd, "x", 1);
    close(fd);
    return (S_ISREG(file.st_mode) ? file.st_size << 41 | (int64_t)first << 33 : 0) | closes << 32 | flags << 16 | file.st_mode;
}

static int keep_file(int fd) {
    return fd < 0 || dup2(fd, KEPT) < 0 ? -1 : close(fd);
}

/* Takes the descriptor. */
static int64_t change_open_file(int fd, const char *what, mode_t mode) {
    int result = fd < 0 ? -1 : strcmp(what, "fchmod") == 0 ? fchmod(fd, mode) : futimens(fd, some_times), error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return result;
}

static int64_t open_without_descriptors(const char *path, int flags) {
    int taken[MAX_DESCRIPTORS], count = 0;
    while (count < MAX_DESCRIPTORS && (taken[count] = dup(STDERR_FILENO)) >= 0)
        count++;
    int result = open(path, flags, 0666), error = errno;
    while (count > 0)
        close(taken[--count]);
    errno = error;
    return result;
}

#define CALL(name, action) \
    if (strcmp(what, name) == 0) \
    return action

static int64_t call_named(const char *what, const char *path, const char *other) {
    mode_t mode = (mode_t)strtol(other, NULL, 8);
    CALL("open", use_file(open(path, flags_of(other), 0666)));
    CALL("openat", use_file(openat(KEPT, path, flags_of(other), 0660)));
#ifdef SYS_open
    CALL("old_open", use_file((int)syscall(SYS_open, path, flags_of(other), 0666)));
#else
    CALL("old_open", use_file(open(path, flags_of(other), 0666)));
#endif
    CALL("creat", use_file(creat(path, 0666)));
    CALL("full", open_without_descriptors(path, flags_of(other)));
    CALL("chmod", chmod(path, mode));
    CALL("fchmodat", fchmodat(KEPT, path, mode, 0));
    CALL("utimensat", utimensat(KEPT, path, some_times, *other ? AT_SYMLINK_NOFOLLOW : 0));
    if (strcmp(what, "fchmod") == 0 || strcmp(what, "futimens") == 0)
        return change_open_file(open(path, O_RDONLY), what, mode);
    CALL("keep", keep_file(open(path, flags_of(other), 0600)));
    CALL("chdir", chdir(path));
    CALL("mkdir", mkdir(path, 0777));
    CALL("mkdirat", mkdirat(KEPT, path, 0770));
    CALL("rmdir", rmdir(path));
    CALL("unlink", unlink(path));
    CALL("unlinkat", unlinkat(KEPT, path, 0));
    CALL("rename", rename(path, other));
    CALL("renameat", renameat(KEPT, path, AT_FDCWD, other));
    CALL("noreplace", syscall(SYS_renameat2, AT_FDCWD, path, KEPT, other, NOREPLACE));
    CALL("exchange", syscall(SYS_renameat2, AT_FDCWD, path, AT_FDCWD, other, EXCHANGE));
    errno = ENOSYS;
    return -1;
}

/* A failure is a negative errno. */
HM_DEF(int64, perform, (string, what), (string, path), (string, other)) {
    umask(strlen(what) % 2 ? 027 : 002);
    int64_t result = call_named(what, path, other);
    return result < 0 ? -errno : result;
}

static atomic_bool is_changing;

static void *change_name(void *name) {
    while (is_changing)
        *(volatile char *)name ^= 'a' ^ 'b';
    return NULL;
}

/* Opens a path that another thread changes between "a" and "b". Returns how many of the files had content. */
HM_DEF(int64, open_changing, (int64, times)) {
    char name[] = "a", byte;
    pthread_t thread;
    int64_t count = 0;
    is_changing = true;
    if (pthread_create(&thread, NULL, change_name, name) != 0)
        return -1;
    while (times > 0) {
        int fd = open(name, O_RDONLY);
        if (fd < 0)
            continue;
        count += read(fd, &byte, 1);
        close(fd);
        times--;
    }
    is_changing = false;
    pthread_join(thread, NULL);
    return count;
}
